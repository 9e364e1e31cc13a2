apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: "post-install,post-upgrade"}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: migrate
        image: postgres:17
        command: [sh, -c, 'until pg_isready -q; do :; done; exec psql "$@"', psql]
        args:
        - --set=ON_ERROR_STOP=1
        - --command=CREATE TABLE IF NOT EXISTS entries (id serial PRIMARY KEY, text text NOT NULL)
        - --command=CREATE TABLE IF NOT EXISTS migrations (run serial, version int)
        - --command=INSERT INTO migrations (version) VALUES ({{ .Values.version }})
        - --command={{ .Values.migration }}
        env:
        - {name: PGHOST, valueFrom: {secretKeyRef: {name: db, key: host}}}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
