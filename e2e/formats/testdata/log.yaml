# These objects are written after the Raft snapshot, so only the log has them.
apiVersion: v1
kind: Secret
metadata: {name: in-log}
stringData: {word: otter-in-the-log}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: changed}
data: {colour: red}
binaryData: {bytes: AAH/}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: main, image: "holt.local/toolbox:1"}]}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: leader}
spec: {holderIdentity: one, renewTime: "2026-01-02T03:04:05.678901Z"}
