apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  labels: {a: b}
  annotations: {a: b}
  finalizers: [example.com/a]
data: {a: b}
binaryData: {other: YQ==}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: fixed}, immutable: true, data: {a: b}}
---
{apiVersion: v1, kind: Secret, metadata: {name: opaque}, data: {a: YQ==}, stringData: {b: c}}
---
{apiVersion: v1, kind: Secret, metadata: {name: tls}, type: kubernetes.io/tls, immutable: true, data: {tls.crt: YQ==, tls.key: YQ==}}
---
{apiVersion: v1, kind: Secret, metadata: {name: registry}, type: kubernetes.io/dockerconfigjson, data: {.dockerconfigjson: e30=}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: account}, secrets: [{name: a}], imagePullSecrets: [{name: a}]}
---
{apiVersion: v1, kind: Namespace, metadata: {name: team}, spec: {finalizers: [example.com/a]}, status: {phase: Active}}
---
apiVersion: v1
kind: Node
metadata: {name: node}
spec:
  podCIDR: 10.128.9.0/24
  podCIDRs: [10.128.9.0/24]
  providerID: a
  taints: [{key: a, value: b, effect: NoSchedule}]
status:
  capacity: {cpu: 1, pods: 10}
  allocatable: {cpu: 1, pods: 10}
  addresses: [{type: InternalIP, address: 127.0.0.1}]
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: LimitRange
metadata: {name: range}
spec:
  limits:
  - {type: Container, min: {cpu: 1}, max: {cpu: 4}, default: {cpu: 3}, defaultRequest: {cpu: 2}, maxLimitRequestRatio: {cpu: 2}}
  - {type: PersistentVolumeClaim, max: {storage: 1Gi}}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: quota}
spec:
  hard: {pods: 4, requests.cpu: 1, limits.cpu: 2}
  scopes: [NotTerminating]
  scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [a]}]}
status: {hard: {pods: 4}, used: {pods: 1}}
---
apiVersion: v1
kind: Event
metadata: {name: first}
involvedObject: {kind: Pod, namespace: compare, name: a}
reason: A
type: Normal
---
apiVersion: events.k8s.io/v1
kind: Event
metadata: {name: second}
regarding: {kind: Pod, namespace: compare, name: a}
eventTime: "2030-01-01T00:00:00.000000Z"
series: {count: 2, lastObservedTime: "2030-01-01T00:00:00.000000Z"}
reportingController: example.com/a
reportingInstance: a
action: A
reason: A
type: Normal
---
{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: lease}, spec: {holderIdentity: a, leaseDurationSeconds: 15}}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: class}, value: 1000}
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: class}
handler: a
overhead: {podFixed: {memory: 1Mi}}
scheduling: {nodeSelector: {a: b}, tolerations: [{key: a, operator: Exists}]}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: schema}
spec:
  priorityLevelConfiguration: {name: workload-low}
  distinguisherMethod: {type: ByUser}
  rules:
  - subjects: [{kind: User, user: {name: a}}, {kind: Group, group: {name: a}}, {kind: ServiceAccount, serviceAccount: {namespace: a, name: a}}]
    resourceRules: [{verbs: [get], apiGroups: [apps], resources: [deployments], namespaces: [a]}]
    nonResourceRules: [{verbs: [get], nonResourceURLs: [/a]}]
status: {conditions: [{type: Dangling, status: "False"}]}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: level}
spec: {type: Limited, limited: {limitResponse: {type: Queue, queuing: {queues: 16, handSize: 4}}}}
status: {conditions: [{type: A, status: "True"}]}
