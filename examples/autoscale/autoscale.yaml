# Runs the server from whoami.yaml with an autoscaler, which keeps between one and five replicas depending on the load.
# No add-ons are needed. To try it, start the load generators, watch the autoscaler, and then stop them:
#
#   kubectl apply -f examples/autoscale/autoscale.yaml
#   kubectl scale deployment busy --replicas=2
#   kubectl get hpa autoscale --watch
#   kubectl scale deployment busy --replicas=0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: autoscale
spec:
  selector:
    matchLabels:
      app: autoscale
  template:
    metadata:
      labels:
        app: autoscale
    spec:
      containers:
      - name: whoami
        image: holt.local/whoami:1
        imagePullPolicy: IfNotPresent
        ports:
        - name: http
          containerPort: 8080
        resources:
          requests:
            cpu: 20m
            memory: 16Mi
---
apiVersion: v1
kind: Service
metadata:
  name: autoscale
spec:
  selector:
    app: autoscale
  ports:
  - name: http
    port: 80
    targetPort: http
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: autoscale
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: autoscale
  minReplicas: 1
  maxReplicas: 5
  metrics:
  - type: Resource
    resource:
      name: cpu
      target:
        type: Utilization
        averageUtilization: 25
  behavior:
    # Scale down within a minute, so that you can watch it. By default, the autoscaler uses its highest recommendation
    # from the last five minutes.
    scaleDown:
      stabilizationWindowSeconds: 15
---
# The load generators. They have no replicas until you scale them.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: busy
spec:
  replicas: 0
  selector:
    matchLabels:
      app: busy
  template:
    metadata:
      labels:
        app: busy
    spec:
      containers:
      - name: wget
        image: holt.local/toolbox:1
        imagePullPolicy: IfNotPresent
        args: [wget, -n, "1000000000", -interval, 1ms, "http://autoscale/"]
