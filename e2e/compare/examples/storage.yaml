apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: claim}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: slow
  resources: {requests: {storage: 1Gi}}
  selector: {matchLabels: {a: b}}
  dataSourceRef: {apiGroup: example.com, kind: A, name: a}
status: {phase: Bound, capacity: {storage: 1Gi}, allocatedResources: {storage: 1Gi}, allocatedResourceStatuses: {storage: NodeResizePending}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  local: {path: /a}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [b]}]}]}}
status: {phase: Available}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: csi}
spec:
  accessModes: [ReadWriteMany]
  capacity: {storage: 1Gi}
  csi: {driver: example.com, volumeHandle: a, nodeStageSecretRef: {name: a, namespace: a}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: class}
provisioner: example.com/a
parameters: {a: b}
allowedTopologies: [{matchLabelExpressions: [{key: a, values: [b]}]}]
---
{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: class}, driverName: example.com, parameters: {a: b}}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: example.com}
spec: {tokenRequests: [{audience: a, expirationSeconds: 600}], volumeLifecycleModes: [Persistent]}
---
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: node}
spec: {drivers: [{name: example.com, nodeID: a, topologyKeys: [example.com/zone], allocatable: {count: 1}}]}
---
apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: {name: capacity}
storageClassName: a
nodeTopology: {matchLabels: {a: b}}
capacity: 1Gi
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: attachment}
spec: {attacher: example.com, nodeName: a, source: {persistentVolumeName: a}}
status: {attached: true, attachError: {message: a}}
---
apiVersion: storagemigration.k8s.io/v1
kind: StorageVersionMigration
metadata: {name: migration}
spec: {resource: {group: example.com, resource: widgets}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: class}
spec:
  selectors: [{cel: {expression: device.driver == "example.com"}}]
  config: [{opaque: {driver: example.com, parameters: {a: b}}}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceTaintRule
metadata: {name: rule}
spec: {deviceSelector: {device: a}, taint: {key: example.com/a, effect: NoExecute}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: claim}
spec:
  devices:
    requests:
    - {name: a, exactly: {deviceClassName: a, tolerations: [{key: a, operator: Exists}]}}
    - {name: b, firstAvailable: [{name: a, deviceClassName: a, allocationMode: All}]}
    constraints: [{requests: [a], matchAttribute: example.com/a}]
status:
  allocation: {devices: {results: [{request: a, driver: example.com, pool: a, device: a}]}}
  reservedFor: [{resource: pods, name: a, uid: a}]
  devices: [{driver: example.com, pool: a, device: a, networkData: {ips: [10.0.0.1/24]}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: template}
spec: {metadata: {labels: {a: b}}, spec: {devices: {requests: [{name: a, exactly: {deviceClassName: a}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: slice}
spec:
  driver: example.com
  allNodes: true
  pool: {name: a, generation: 1, resourceSliceCount: 1}
  devices:
  - {name: a, attributes: {model: {string: a}}, capacity: {memory: {value: 1Gi}}, taints: [{key: example.com/a, effect: NoSchedule}]}
