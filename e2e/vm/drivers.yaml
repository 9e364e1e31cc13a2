# The pods of drivers.sh. A writer counts into a file that it keeps open, with the machine's shell.
apiVersion: v1
kind: PersistentVolume
metadata: {name: export}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteMany]
  mountOptions: [hard, nfsvers=4.2]
  nfs: {server: 10.0.0.11, path: /srv/export}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: export}
spec:
  storageClassName: ""
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: writer}
spec:
  selector: {matchLabels: {app: writer}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
      - name: main
        image: holt.local/toolbox:1
        command: [/usr/bin/bash, -c, 'exec >"/data/$NODE"; while echo $((++n)); do /usr/bin/sleep 2; done']
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: usr, mountPath: /lib64, subPath: lib64, readOnly: true}
        - {name: usr, mountPath: /lib, subPath: lib, readOnly: true}
      volumes:
      - {name: data, persistentVolumeClaim: {claimName: export}}
      - {name: usr, hostPath: {path: /usr}}
