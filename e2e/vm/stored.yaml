# A pod with a volume of each common type.
apiVersion: v1
kind: Secret
metadata: {name: stored}
stringData: {word: hidden}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: local}
spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: sized}
spec: {storageClassName: sized, accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: stored}
spec:
  containers:
  - name: main
    image: holt.local/toolbox:1
    volumeMounts:
    - {name: secret, mountPath: /word, subPath: word}
    - {name: local, mountPath: /local}
    - {name: sized, mountPath: /sized}
  volumes:
  - {name: secret, secret: {secretName: stored}}
  - {name: local, persistentVolumeClaim: {claimName: local}}
  - {name: sized, persistentVolumeClaim: {claimName: sized}}
