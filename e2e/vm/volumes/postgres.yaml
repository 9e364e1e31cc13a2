apiVersion: apps/v1
kind: StatefulSet
metadata: {name: $NAME}
spec:
  selector: {matchLabels: {app: $NAME}}
  template:
    metadata: {labels: {app: $NAME}}
    spec:
      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [machine-1]}]}}
      containers:
      - name: postgres
        image: holt.local/postgres:1
        env: [{name: PGDATA, value: /data/pg}]
        command:
        - /bin/sh
        - -ec
        - |
          [ -f $PGDATA/PG_VERSION ] || initdb --auth=trust --no-locale --data-checksums --wal-segsize=1
          echo 'host all all all trust' >/tmp/hba.conf
          exec postgres -c listen_addresses='*' -c hba_file=/tmp/hba.conf -c jit=off -c max_wal_size=64MB
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: $CLASS, accessModes: [ReadWriteOnce], resources: {requests: {storage: 256Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: $NAME}
spec:
  type: NodePort
  selector: {app: $NAME}
  ports: [{port: 5432, nodePort: $PORT}]
