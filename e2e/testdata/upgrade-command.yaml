# The workloads of TestUpgradeCommand: a replica and a fenced pod on each of four nodes, and two pods with a claim.
# All have the default tolerations.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 4
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: whoami
        image: holt.local/whoami:1
        ports:
        - {containerPort: 8080, hostPort: 8081}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fenced
spec:
  replicas: 4
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: fenced}
  template:
    metadata:
      labels: {app: fenced}
    spec:
      containers:
      - name: whoami
        image: holt.local/whoami:1
        ports:
        - {containerPort: 8080, hostPort: 8082}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: bound
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: bound}
  template:
    metadata:
      labels: {app: bound}
    spec:
      containers:
      - name: whoami
        image: holt.local/whoami:1
        ports:
        - {containerPort: 8080, hostPort: 8083}
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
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
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
spec:
  defaultBackend:
    service: {name: web, port: {number: 80}}
