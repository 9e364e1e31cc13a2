# Scrapes a Holt cluster under the job names that kubernetes-mixin expects. It is for a Prometheus that runs in a pod, with
# the rights of rbac.yaml. A server stands for three of Kubernetes' programs, and an agent for three more.
global:
  scrape_interval: 30s
  evaluation_interval: 30s

rule_files: [alerts.yaml]

scrape_configs:
- job_name: kube-apiserver
  scheme: https
  authorization: &token {credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
  tls_config: &tls {ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt}
  kubernetes_sd_configs: &servers
  - role: endpoints
    namespaces: {names: [default]}
  relabel_configs: &only-servers
  - {source_labels: [__meta_kubernetes_service_name], regex: kubernetes, action: keep}
  metric_relabel_configs:
  - {source_labels: [__name__], regex: scheduler_.*, action: drop}

- job_name: kube-scheduler
  scheme: https
  authorization: *token
  tls_config: *tls
  kubernetes_sd_configs: *servers
  relabel_configs: *only-servers
  metric_relabel_configs:
  - {source_labels: [__name__], regex: scheduler_.*|process_.*|go_goroutines, action: keep}

- job_name: kube-controller-manager
  scheme: https
  authorization: *token
  tls_config: *tls
  kubernetes_sd_configs: *servers
  relabel_configs: *only-servers
  metric_relabel_configs:
  - {source_labels: [__name__], regex: workqueue_.*|process_.*|go_goroutines, action: keep}

- job_name: kubelet
  scheme: https
  authorization: *token
  tls_config: *tls
  kubernetes_sd_configs: &nodes
  - role: node
  relabel_configs: &node-labels
  - {source_labels: [__meta_kubernetes_node_name], target_label: node}
  - {source_labels: [__metrics_path__], target_label: metrics_path}
  metric_relabel_configs:
  - {source_labels: [__name__], regex: kubeproxy_.*, action: drop}

- job_name: cadvisor
  metrics_path: /metrics/cadvisor
  scheme: https
  authorization: *token
  tls_config: *tls
  kubernetes_sd_configs: *nodes
  relabel_configs: *node-labels

- job_name: kube-proxy
  scheme: https
  authorization: *token
  tls_config: *tls
  kubernetes_sd_configs: *nodes
  relabel_configs: *node-labels
  metric_relabel_configs:
  - {source_labels: [__name__], regex: kubeproxy_.*|rest_client_.*|process_.*|go_goroutines, action: keep}
