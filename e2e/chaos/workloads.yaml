# The workloads of the chaos run. The first word of a pod's name tells its class; see workloads.go.
# No pod has a toleration or a liveness probe of its own.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, labels: {app: db}}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: postgres
        image: holt.local/postgres:1
        env: [{name: PGDATA, value: /data/pg}]
        command:
        - /bin/sh
        - -ec
        - |
          [ -f $PGDATA/PG_VERSION ] || initdb --auth=trust --no-locale --data-checksums
          echo 'host all all all trust' >/tmp/hba.conf
          exec postgres -c listen_addresses='*' -c hba_file=/tmp/hba.conf -c jit=off
        readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1]}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 200Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  type: NodePort
  selector: {app: db}
  ports: [{port: 5432, nodePort: 30432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: fenced}
spec:
  replicas: 4
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: fenced}}
  template:
    metadata: {labels: {app: fenced}}
    spec:
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
        labelSelector: {matchLabels: {app: fenced}}}
      containers:
      - {name: tick, image: "holt.local/toolbox:1", args: [tick, 100ms]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: scratch}
spec:
  replicas: 4
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: scratch}}
  template:
    metadata: {labels: {app: scratch}}
    spec:
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
        labelSelector: {matchLabels: {app: scratch}}}
      volumes: [{name: files, emptyDir: {}}]
      containers:
      - {name: tick, image: "holt.local/toolbox:1", args: [tick, 100ms], volumeMounts: [{name: files, mountPath: /files}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  replicas: 4
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
        labelSelector: {matchLabels: {app: cache}}}
      volumes: [{name: files, emptyDir: {}}]
      containers:
      - {name: sleep, image: "holt.local/toolbox:1", volumeMounts: [{name: files, mountPath: /files}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: site}
spec:
  replicas: 4
  selector: {matchLabels: {app: site}}
  template:
    metadata: {labels: {app: site}}
    spec:
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
        labelSelector: {matchLabels: {app: site}}}
      containers:
      - name: whoami
        image: holt.local/whoami:1
        readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: site}
spec:
  selector: {app: site}
  ports: [{port: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: site}
spec:
  defaultBackend: {service: {name: site, port: {number: 8080}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: site}
spec:
  podSelector: {matchLabels: {app: site}}
  ingress:
  - from:
    - namespaceSelector: {matchLabels: {holt.dev/sites: "true"}}
    - podSelector: {matchLabels: {app: friend}}
---
apiVersion: v1
kind: Pod
metadata: {name: friend, labels: {app: friend}}
spec:
  nodeName: server-1
  containers: [{name: sleep, image: "holt.local/toolbox:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: stranger, labels: {app: stranger}}
spec:
  nodeName: agent-1
  containers: [{name: sleep, image: "holt.local/toolbox:1"}]
