# The operator with its definition and webhooks. The test fills in the certificates.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: greetings.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Greeting, plural: greetings}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1]
      clientConfig:
        caBundle: $CA
        service: {namespace: default, name: greeter, path: /convert}
  versions:
  - name: v1
    served: true
    storage: false
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, properties: {say: {type: string}, to: {type: string}}}
          status: &status {type: object, properties: {text: {type: string}, node: {type: string}}}
  - name: v2
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              salutation: {type: string}
              recipient: {type: string, description: The person to greet.}
          status: *status
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: greeter}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: greeter}
rules:
- {apiGroups: [example.com], resources: [greetings, greetings/status, greetings/finalizers], verbs: [get, list, watch, update]}
- {apiGroups: [""], resources: [configmaps, events], verbs: [get, list, watch, create, update, patch]}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: greeter}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: greeter}
subjects: [{kind: ServiceAccount, namespace: default, name: greeter}]
---
apiVersion: v1
kind: Secret
metadata: {name: greeter}
type: kubernetes.io/tls
data: {tls.crt: $CERT, tls.key: $KEY}
---
apiVersion: v1
kind: Service
metadata: {name: greeter}
spec:
  selector: {app: greeter}
  ports: [{port: 443, targetPort: 9443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: greeter}
spec:
  replicas: 2
  selector: {matchLabels: {app: greeter}}
  template:
    metadata: {labels: {app: greeter}}
    spec:
      serviceAccountName: greeter
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: greeter}}}
      volumes: [{name: certificate, secret: {secretName: greeter}}]
      containers:
      - name: operator
        image: holt.local/operator:1
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        # By default, client-go takes 45 s to give up a connection to a server without power.
        - {name: HTTP2_READ_IDLE_TIMEOUT_SECONDS, value: "2"}
        - {name: HTTP2_PING_TIMEOUT_SECONDS, value: "4"}
        volumeMounts: [{name: certificate, mountPath: /tmp/k8s-webhook-server/serving-certs}]
        readinessProbe: {httpGet: {port: 8081, path: /readyz}, periodSeconds: 1, timeoutSeconds: 10}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: greeter}
webhooks:
- name: mutate.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig:
    caBundle: $CA
    service: {namespace: default, name: greeter, path: /mutate-example-com-v2-greeting}
  rules:
  - {apiGroups: [example.com], apiVersions: [v2], resources: [greetings], operations: [CREATE, UPDATE]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: greeter}
webhooks:
- name: validate.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig:
    caBundle: $CA
    service: {namespace: default, name: greeter, path: /validate-example-com-v2-greeting}
  rules:
  - {apiGroups: [example.com], apiVersions: [v2], resources: [greetings], operations: [CREATE, UPDATE]}
