# Each variable becomes a random secret.
apiVersion: v1
kind: Secret
metadata: {name: leaky}
stringData: {password: $secret}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: leaky}
data: {url: $configMap}
---
apiVersion: v1
kind: Event
metadata: {name: leaky}
involvedObject: {kind: Pod, namespace: default, name: leaky}
reason: $eventReason
message: the password is $eventMessage
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: leaky, annotations: {a: $annotation}, labels: {a: $label}}
spec:
  selector: {matchLabels: {app: leaky}}
  template:
    metadata: {labels: {app: leaky, a: $podLabel}, annotations: {a: $podAnnotation}}
    spec:
      nodeName: server-1
      terminationGracePeriodSeconds: 1
      containers:
      - name: exec
        image: holt.local/toolbox:1
        args: [sleep]
        env: [{name: A, value: $env}, {name: HTTPS_PROXY, value: "http://u:$podProxy@127.0.0.1:1"}]
        envFrom: [{secretRef: {name: leaky}}, {configMapRef: {name: leaky}}]
        readinessProbe: {periodSeconds: 1, timeoutSeconds: 30, exec: {command: [/bin/toolbox, cat, /$probeOutput]}}
      - name: http
        image: holt.local/toolbox:1
        args: [sleep]
        readinessProbe: {periodSeconds: 1, httpGet: {port: 1, path: "/?key=$probePath", httpHeaders: [{name: Authorization, value: $probeHeader}]}}
      - {name: output, image: "holt.local/toolbox:1", args: [cat, /$argument], terminationMessagePolicy: FallbackToLogsOnError}
      - {name: command, image: "holt.local/toolbox:1", command: [/$command]}
      - {name: image, image: "u:$image@holt.local/a", imagePullPolicy: Never}
