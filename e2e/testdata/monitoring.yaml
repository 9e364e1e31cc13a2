# The workloads whose figures TestMonitoring reads.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: measured, labels: {app: measured}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: fill
    image: holt.local/toolbox:1
    args: [fill, /data/file, "8"]
    volumeMounts: [{name: data, mountPath: /data}]
  - name: echo
    image: holt.local/toolbox:1
    args: [echo, "7000"]
    readinessProbe: {tcpSocket: {port: 7000}, periodSeconds: 1}
  - name: throttled
    image: holt.local/toolbox:1
    args: [wget, -n, "100000000", "http://127.0.0.1:1"]
    resources: {limits: {cpu: 20m}}
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: Service
metadata: {name: echo}
spec: {type: NodePort, selector: {app: measured}, ports: [{port: 7000}]}
---
apiVersion: v1
kind: Pod
metadata: {name: crashed}
spec:
  restartPolicy: Never
  containers: [{name: main, image: "holt.local/toolbox:1", args: [exit, "139"]}]
---
apiVersion: v1
kind: Pod
metadata: {name: unschedulable}
spec:
  nodeSelector: {no-node: has-this}
  containers: [{name: main, image: "holt.local/toolbox:1", args: [sleep]}]
