---
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: v1
data:
  FILLED: aHVudGVyMiQk
immutable: true
kind: Secret
metadata:
  name: cache-env-f71d5e82de
  namespace: shop
---
apiVersion: v1
data:
  settings: password hunter2
immutable: true
kind: ConfigMap
metadata:
  name: settings-7e94826c35
  namespace: shop
---
apiVersion: v1
kind: Service
metadata:
  name: cache
  namespace: shop
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: cache
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain
  namespace: shop
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: plain
  type: ClusterIP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: network-default
  namespace: shop
spec:
  ingress:
  - from:
    - podSelector: {}
  podSelector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values:
      - cache
      - plain
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    holt.dev/stage: "1"
  labels:
    app.kubernetes.io/name: cache
  name: cache
  namespace: shop
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cache
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
  template:
    metadata:
      annotations:
        team: a
      labels:
        app.kubernetes.io/name: cache
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        - --password
        - hunter2$$$$
        - $$(date)
        env:
        - name: FILLED
          valueFrom:
            secretKeyRef:
              key: FILLED
              name: cache-env-f71d5e82de
        - name: TYPED
          value: $$(date)
        image: redis
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            exec:
              command:
              - save
              - $$
              - hunter2$$
        name: cache
        readinessProbe:
          exec:
            command:
            - /bin/sh
            - -c
            - ping hunter2$$$$
          failureThreshold: 3
          periodSeconds: 30
          timeoutSeconds: 30
        resources: {}
        securityContext:
          seccompProfile:
            type: RuntimeDefault
        startupProbe:
          exec:
            command:
            - /bin/sh
            - -c
            - ping hunter2$$$$
          failureThreshold: 2147483647
          periodSeconds: 2
          timeoutSeconds: 30
        volumeMounts:
        - mountPath: /settings
          name: settings-0
          readOnly: true
          subPath: content
        - mountPath: /shared
          name: shared-1
          readOnly: true
          subPath: content
        workingDir: /home/hunter2$$$$
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      volumes:
      - configMap:
          items:
          - key: settings
            mode: 292
            path: content
          name: settings-7e94826c35
        name: settings-0
      - configMap:
          items:
          - key: shared
            mode: 292
            path: content
          name: shared
        name: shared-1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    holt.dev/stage: "1"
  labels:
    app.kubernetes.io/name: plain
  name: plain
  namespace: shop
spec:
  minReadySeconds: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: plain
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
  template:
    metadata:
      annotations:
        holt.dev/may-finish: "true"
      labels:
        app.kubernetes.io/name: plain
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        env:
        - name: TYPED
          value: a
        image: redis
        imagePullPolicy: IfNotPresent
        lifecycle:
          postStart:
            sleep:
              seconds: 3
          preStop:
            sleep:
              seconds: 7
        name: plain
        resources: {}
        securityContext:
          seccompProfile:
            type: RuntimeDefault
      enableServiceLinks: false
      terminationGracePeriodSeconds: 17
