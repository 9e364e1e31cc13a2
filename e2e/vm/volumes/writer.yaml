# One ledger on the claim of the same name. It has no toleration of its own, so failovers take as long as a user's.
apiVersion: apps/v1
kind: $KIND
metadata: {name: $NAME}
spec:
  selector: {matchLabels: {app: $NAME}}
  template:
    metadata: {labels: {app: $NAME}}
    spec:
      automountServiceAccountToken: false
      containers:
      - name: ledger
        image: holt.local/toolbox:1
        command: [/ledger, write, "10.0.0.1:7000", $NAME, $(NODE), /data/records]
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        securityContext: {runAsUser: 0}
        volumeMounts: [{name: data, mountPath: /data}, {name: ledger, mountPath: /ledger, readOnly: true}]
      volumes:
      - {name: data, persistentVolumeClaim: {claimName: $NAME}}
      - {name: ledger, hostPath: {path: /root/bin/ledger, type: File}}
