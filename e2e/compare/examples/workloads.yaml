apiVersion: apps/v1
kind: Deployment
metadata: {name: deployment}
spec:
  selector: {matchLabels: {app: a}}
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 25%}}
  template: {metadata: {labels: {app: a}}, spec: {containers: [{name: app, image: "app:1"}]}}
status: {replicas: 1, updatedReplicas: 1, readyReplicas: 1, availableReplicas: 1, conditions: [{type: Available, status: "True"}]}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: replicaset}
spec:
  selector: {matchExpressions: [{key: app, operator: In, values: [b]}]}
  template: {metadata: {labels: {app: b}}, spec: {containers: [{name: app, image: "app:1"}]}}
status: {replicas: 1, readyReplicas: 1}
---
apiVersion: v1
kind: ReplicationController
metadata: {name: controller}
spec:
  selector: {app: c}
  template: {metadata: {labels: {app: c}}, spec: {containers: [{name: app, image: "app:1"}]}}
status: {replicas: 1, readyReplicas: 1}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: daemonset}
spec:
  selector: {matchLabels: {app: d}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  template: {metadata: {labels: {app: d}}, spec: {containers: [{name: app, image: "app:1"}]}}
status: {currentNumberScheduled: 1, numberMisscheduled: 0, desiredNumberScheduled: 1, numberReady: 1}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: statefulset}
spec:
  serviceName: db
  selector: {matchLabels: {app: e}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
  template: {metadata: {labels: {app: e}}, spec: {containers: [{name: app, image: "app:1", volumeMounts: [{name: data, mountPath: /data}]}]}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
status: {replicas: 1, readyReplicas: 1, availableReplicas: 1}
---
{apiVersion: apps/v1, kind: ControllerRevision, metadata: {name: revision}, revision: 1, data: {a: b}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: job}
spec:
  managedBy: example.com/jobs
  template: {spec: {restartPolicy: OnFailure, containers: [{name: app, image: "app:1"}]}}
status: {active: 1, ready: 1, startTime: "2030-01-01T00:00:00Z", uncountedTerminatedPods: {succeeded: [a], failed: [other]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: indexed}
spec:
  managedBy: example.com/jobs
  suspend: true
  completionMode: Indexed
  completions: 4
  parallelism: 2
  backoffLimitPerIndex: 1
  maxFailedIndexes: 2
  successPolicy: {rules: [{succeededIndexes: 0-2, succeededCount: 1}]}
  podFailurePolicy:
    rules:
    - {action: FailIndex, onExitCodes: {containerName: app, operator: In, values: [1, 42]}}
    - {action: Ignore, onPodConditions: [{type: DisruptionTarget}]}
  template: {spec: {restartPolicy: Never, containers: [{name: app, image: "app:1"}]}}
status:
  succeeded: 2
  completedIndexes: 0-1
  failedIndexes: "3"
  startTime: "2030-01-01T00:00:00Z"
  completionTime: "2030-01-02T00:00:00Z"
  conditions: [{type: SuccessCriteriaMet, status: "True"}, {type: Complete, status: "True"}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: cronjob}
spec:
  schedule: 0 3 1 1 *
  timeZone: Etc/UTC
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: app, image: "app:1"}]}}}}
status: {active: [{name: a}]}
---
apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: {name: first}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}, maxReplicas: 5, targetCPUUtilizationPercentage: 50}
status: {currentReplicas: 1, desiredReplicas: 1}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: second}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}
  maxReplicas: 5
  behavior: {scaleUp: {policies: [{type: Pods, value: 1, periodSeconds: 60}]}}
  metrics:
  - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
  - {type: ContainerResource, containerResource: {name: memory, container: a, target: {type: AverageValue, averageValue: 1Gi}}}
  - {type: Pods, pods: {metric: {name: a}, target: {type: AverageValue, averageValue: 1}}}
  - {type: Object, object: {describedObject: {apiVersion: v1, kind: Service, name: a}, metric: {name: a}, target: {type: Value, value: 1}}}
  - {type: External, external: {metric: {name: a}, target: {type: Value, value: 1}}}
status: {currentReplicas: 1, desiredReplicas: 1}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: budget}
spec: {minAvailable: 1, selector: {matchLabels: {app: a}}}
status:
  disruptionsAllowed: 1
  conditions: [{type: DisruptionAllowed, status: "True", reason: A, message: "", lastTransitionTime: "2030-01-01T00:00:00Z"}]
