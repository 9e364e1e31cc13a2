# A device plug-in or DRA driver on each node. Every image of these tests has /devices, which asks PodResources.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: plugin}
spec:
  selector: {matchLabels: {app: plugin}}
  updateStrategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  minReadySeconds: 2
  template:
    metadata: {labels: {app: plugin}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: plugin
        image: holt.local/devices:1
        command: [${COMMAND}]
        env: [{name: CDI_ENABLED, value: "yes"}]
        volumeMounts:
        - {name: kubelet, mountPath: /var/lib/kubelet}
        - {name: cdi, mountPath: /var/run/cdi}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: kubelet, hostPath: {path: /var/lib/kubelet}}
      - {name: cdi, hostPath: {path: /var/run/cdi}}
      - {name: tmp, emptyDir: {}}
