# A guarded Deployment, a volume that is backed up by a command, and a volume that goes to the trash.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: guarded
  annotations: {holt.dev/guard: 60s}
spec:
  selector:
    matchLabels: {app: guarded}
  template:
    metadata:
      labels: {app: guarded}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: main, image: holt.local/toolbox:1, args: [sleep]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: dumped}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: trashed}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: dumped
  annotations: {volumes.holt.dev/backup-command: '["toolbox", "cat", "/data/note"]'}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: main, image: holt.local/toolbox:1, args: [sleep], volumeMounts: [{name: data, mountPath: /data}]}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: dumped}}
---
apiVersion: v1
kind: Pod
metadata: {name: trashed}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: main, image: holt.local/toolbox:1, args: [sleep], volumeMounts: [{name: data, mountPath: /data}]}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: trashed}}
