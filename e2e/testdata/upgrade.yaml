# The workloads of TestUpgrade. The pods tolerate every taint: a restart of an agent on a busy machine can outlast the
# default toleration of two seconds.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      tolerations:
      - operator: Exists
      containers:
      - name: whoami
        image: holt.local/whoami:1
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  type: NodePort
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: shell
spec:
  selector:
    matchLabels: {app: shell}
  template:
    metadata:
      labels: {app: shell}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations:
      - operator: Exists
      containers:
      - name: shell
        image: holt.local/toolbox:1
        command: [/bin/toolbox, tick, 200ms]
