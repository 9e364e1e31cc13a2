apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: keeper}
spec: {minAvailable: 2, selector: {matchLabels: {app: keeper}}}
---
apiVersion: v1
kind: Pod
metadata: {name: keeper, labels: {app: keeper}}
spec:
  nodeSelector: {kubernetes.io/hostname: agent-1}
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: "holt.local/toolbox:1", args: [sleep]}]
---
apiVersion: v1
kind: Pod
metadata: {name: writer, labels: {app: keeper}}
spec:
  nodeSelector: {kubernetes.io/hostname: agent-1}
  terminationGracePeriodSeconds: 1
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers: [{name: main, image: "holt.local/toolbox:1", args: [sleep], volumeMounts: [{name: data, mountPath: /data}]}]
---
apiVersion: v1
kind: Pod
metadata: {name: host-path, labels: {app: keeper}}
spec:
  nodeName: server-3
  volumes: [{name: host, hostPath: {path: "$folder"}}]
  containers:
  - name: main
    image: holt.local/toolbox:1
    args: [sleep]
    volumeMounts: [{name: host, mountPath: /host}, {name: host, mountPath: /precious, subPath: precious}]
