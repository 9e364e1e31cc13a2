apiVersion: v1
kind: Pod
metadata: {name: bare, labels: {app: bare}}
spec:
  containers: [{name: main, image: "holt.local/toolbox:1"}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: main, image: "holt.local/toolbox:1"}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: recreate}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: recreate}}
  template:
    metadata: {labels: {app: recreate}}
    spec:
      containers: [{name: main, image: "holt.local/toolbox:1"}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: host-path}
spec:
  selector: {matchLabels: {app: host-path}}
  template:
    metadata: {labels: {app: host-path}}
    spec:
      containers: [{name: main, image: "holt.local/toolbox:1", volumeMounts: [{name: data, mountPath: /data}]}]
      # Each host of a local cluster has its own /var/lib/kubelet.
      volumes: [{name: data, hostPath: {path: /var/lib/kubelet/reboot-test, type: DirectoryOrCreate}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: scratch}
spec:
  selector: {matchLabels: {app: scratch}}
  template:
    metadata: {labels: {app: scratch}}
    spec:
      containers: [{name: main, image: "holt.local/toolbox:1", volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, emptyDir: {}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pinned}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: pinned}
spec:
  selector: {matchLabels: {app: pinned}}
  template:
    metadata: {labels: {app: pinned}}
    spec:
      containers:
      - {name: main, image: "holt.local/toolbox:1", volumeMounts: [{name: data, mountPath: /data}, {name: claim, mountPath: /claim}]}
      volumes: [{name: data, emptyDir: {}}, {name: claim, persistentVolumeClaim: {claimName: pinned}}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: work}
spec:
  backoffLimit: 0
  template:
    metadata: {labels: {app: work}}
    spec:
      restartPolicy: OnFailure
      containers: [{name: main, image: "holt.local/toolbox:1", volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, emptyDir: {}}]
