apiVersion: v1
kind: Secret
metadata: {name: db, namespace: {{ .Release.Namespace }}, labels: {version: "{{ .Values.version }}"}}
stringData: {password: secret, host: db.{{ .Release.Namespace }}.svc}
---
apiVersion: v1
kind: Service
metadata: {name: db, labels: {version: "{{ .Values.version }}"}}
spec:
  type: NodePort
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
  namespace: {{ .Release.Namespace }}
spec:
  replicas: 1
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db, version: "{{ .Values.version }}"}}
    spec:
      containers:
      - name: db
        image: postgres:17
        env:
        - {name: PGDATA, value: /data/books}
        - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
        readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1]}, periodSeconds: 1, timeoutSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 128Mi}}}
