# The webhooks and policies match a resource that does not exist, and the Services do not exist. So nothing is called.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: webhooks}
webhooks:
- name: a.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: compare, name: absent, path: /a}}
  rules: [{operations: [CREATE], apiGroups: [example.com], apiVersions: [v1], resources: [absent]}]
  matchConditions: [{name: a, expression: "true"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: webhooks}
webhooks:
- name: a.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {url: "https://127.0.0.1/a"}
  rules: [{operations: [CREATE], apiGroups: [example.com], apiVersions: [v1], resources: [absent]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: policy}
spec:
  paramKind: {apiVersion: v1, kind: ConfigMap}
  matchConstraints: {resourceRules: [{operations: [CREATE], apiGroups: [example.com], apiVersions: [v1], resources: [absent]}]}
  variables: [{name: a, expression: "1"}]
  validations: [{expression: "true", message: a}]
  auditAnnotations: [{key: a, valueExpression: "'a'"}]
status: {typeChecking: {expressionWarnings: [{fieldRef: spec.a, warning: a}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: binding}
spec: {policyName: absent, validationActions: [Deny], paramRef: {name: a, parameterNotFoundAction: Deny}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: policy}
spec:
  reinvocationPolicy: Never
  matchConstraints: {resourceRules: [{operations: [CREATE], apiGroups: [example.com], apiVersions: [v1], resources: [absent]}]}
  mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: binding}
spec: {policyName: absent, paramRef: {selector: {}, parameterNotFoundAction: Allow}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget, shortNames: [w]}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: A, type: string, jsonPath: .a}]
    selectableFields: [{jsonPath: .a}]
    subresources: {scale: {specReplicasPath: .spec.a, statusReplicasPath: .status.a}}
    schema: {openAPIV3Schema: {type: object, properties: {a: {type: string}}, x-kubernetes-validations: [{rule: "true"}]}}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.absent.example.com}
spec:
  group: absent.example.com
  version: v1
  groupPriorityMinimum: 100
  versionPriority: 100
  insecureSkipTLSVerify: true
  service: {namespace: compare, name: absent}
status: {conditions: [{type: Available, status: "True"}]}
