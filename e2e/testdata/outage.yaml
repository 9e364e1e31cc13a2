apiVersion: v1
kind: Pod
metadata: {name: bare, labels: {app: bare}}
spec:
  containers: [{name: bare, image: "holt.local/whoami:1"}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database}
spec:
  selector: {matchLabels: {app: database}}
  template:
    metadata: {labels: {app: database}}
    spec:
      containers: [{name: database, image: "holt.local/whoami:1", volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: fenced}
spec:
  selector: {matchLabels: {app: fenced}}
  template:
    metadata: {labels: {app: fenced}}
    spec:
      containers: [{name: fenced, image: "holt.local/whoami:1"}]
