apiVersion: v1
kind: Pod
metadata: {name: running}
spec:
  volumes: [{name: scratch, emptyDir: {}}]
  initContainers: [{name: setup, image: "holt.local/toolbox:1", args: [exit, "0"]}]
  containers:
  - name: main
    image: holt.local/whoami:1
    resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {cpu: 500m, memory: 64Mi}}
    readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 30}
    volumeMounts: [{name: scratch, mountPath: /scratch}]
---
apiVersion: v1
kind: Pod
metadata: {name: restarted}
spec:
  containers: [{name: main, image: "holt.local/whoami:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: finished}
spec:
  restartPolicy: Never
  containers: [{name: main, image: "holt.local/toolbox:1", args: [exit, "3"]}]
