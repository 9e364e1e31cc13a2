apiVersion: v1
kind: Namespace
metadata:
  name: {{.Namespace}}
  labels: {pod-security.kubernetes.io/enforce: privileged}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: controller, namespace: {{.Namespace}}}
---
# The suite's tests with the mock driver run the same side containers under their own roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: csi-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects:
  - {kind: ServiceAccount, name: controller, namespace: {{.Namespace}}}
  - {kind: ServiceAccount, name: volume-snapshot-controller, namespace: kube-system}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: {{.Name}}}
spec:
  podInfoOnMount: true
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent, Ephemeral]
  storageCapacity: {{ne .Options.Sidecars ""}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: csi-node, namespace: {{.Namespace}}}
spec:
  selector: {matchLabels: {app: csi-node}}
  template:
    metadata: {labels: {app: csi-node}}
    spec:
      resources: {requests: {cpu: 250m}} # the pods of a test must not starve the driver
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: {{.OffLabel}}, operator: DoesNotExist}]}]
      containers:
        - name: driver
          image: holt.local/csi:1
          command: [/csi-driver, --node=$(NODE), "--remote-node={{.Options.RemoteNode}}", --attach-limit={{.Options.AttachLimit}}]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          securityContext: {privileged: true}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: data, mountPath: /data}
            - {name: dev, mountPath: /dev}
            - {name: pods, mountPath: /var/lib/kubelet/pods, mountPropagation: Bidirectional}
            - {name: plugins, mountPath: /var/lib/kubelet/plugins, mountPropagation: Bidirectional}
        - name: registrar
          image: holt.local/csi:1
          command:
            - /csi-node-driver-registrar
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=/var/lib/kubelet/plugins/{{.Name}}/csi.sock
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registry, mountPath: /registration}
      volumes:
        - {name: socket, hostPath: {path: /var/lib/kubelet/plugins/{{.Name}}, type: DirectoryOrCreate}}
        - {name: registry, hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}}
        - {name: pods, hostPath: {path: /var/lib/kubelet/pods, type: Directory}}
        - {name: plugins, hostPath: {path: /var/lib/kubelet/plugins, type: Directory}}
        - {name: data, hostPath: {path: "{{.Folder}}", type: Directory}}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: csi-controller, namespace: {{.Namespace}}}
spec:
  selector: {matchLabels: {app: csi-controller}}
  template:
    metadata: {labels: {app: csi-controller}}
    spec:
      serviceAccountName: controller
      resources: {requests: {cpu: 500m}}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: data, hostPath: {path: "{{.Folder}}", type: Directory}}
      containers:
        - name: driver
          image: holt.local/csi:1
          command: [/csi-driver, --node=controller, --attach-limit={{.Options.AttachLimit}}]
          volumeMounts: [{name: socket, mountPath: /csi}, {name: data, mountPath: /data}]
        # By default, the side containers make 5 requests a second, which would be all that a benchmark measures.
        - name: attacher
          image: holt.local/csi:1
          command: [/csi-attacher]
          args: &flags [--csi-address=/csi/csi.sock, --kube-api-qps=1000, --kube-api-burst=1000]
          volumeMounts: &socket [{name: socket, mountPath: /csi}]
{{- if .Options.Sidecars}}
        - name: provisioner
          image: holt.local/csi:1
          command: [/csi-provisioner, --default-fstype=xfs, --strict-topology,
            --enable-capacity, --capacity-for-immediate-binding, --capacity-ownerref-level=2, --capacity-threads=16,
            --kube-api-capacity-qps=1000, --kube-api-capacity-burst=1000]
          args: *flags
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          volumeMounts: *socket
        - {name: resizer, image: "holt.local/csi:1", command: [/csi-resizer], args: *flags, volumeMounts: *socket}
        - {name: snapshotter, image: "holt.local/csi:1", command: [/csi-snapshotter], args: *flags, volumeMounts: *socket}
---
# The suite looks for the metrics under this name, namespace and port.
apiVersion: v1
kind: ServiceAccount
metadata: {name: volume-snapshot-controller, namespace: kube-system}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-snapshot-controller, namespace: kube-system}
spec:
  serviceAccountName: volume-snapshot-controller
  containers:
    - name: controller
      image: holt.local/csi:1
      command: [/snapshot-controller, "--http-endpoint=:9102", --kube-api-qps=1000, --kube-api-burst=1000]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: {{.Name}}}
provisioner: {{.Name}}
allowVolumeExpansion: true
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata: {name: {{.Name}}}
driverName: {{.Name}}
parameters: {tier: gold}
{{- end}}
