# A pod with a device of the plug-in and a claim of the driver of e2e/programs/devices.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gadget}
spec: {}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: gadgets}
spec:
  driver: gadgets.example.com
  nodeName: ${NODE}
  pool: {name: pool, generation: 1, resourceSliceCount: 1}
  devices: [{name: one}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: mine}
spec:
  devices:
    requests: [{name: gadget, exactly: {deviceClassName: gadget}}]
---
apiVersion: v1
kind: Pod
metadata: {name: user, labels: {app: user}}
spec:
  resourceClaims: [{name: claim, resourceClaimName: mine}]
  containers:
  - name: main
    image: holt.local/devices:1
    command: [/devices, look]
    resources:
      limits: {example.com/gadget: 1}
      claims: [{name: claim, request: gadget}]
