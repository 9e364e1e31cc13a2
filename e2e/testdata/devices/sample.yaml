# A pod whose containers print the devices that they have of Kubernetes' sample plug-in.
# EXTRA is the number of devices of its init container and of its sidecar.
apiVersion: v1
kind: Pod
metadata: {name: "${NAME}", labels: {app: "${NAME}"}}
spec:
  restartPolicy: ${RESTART}
  initContainers:
  - name: init
    image: holt.local/devices:1
    command: [/busybox, sh, -c, echo /tmp/Dev-*]
    resources: {limits: {example.com/resource: "${EXTRA}"}}
  - name: sidecar
    image: holt.local/devices:1
    restartPolicy: Always
    command: &wait [/busybox, sh, -c, "trap 'exit 0' TERM; echo /tmp/Dev-* $CDI_DEVICE $(test -b /tmp/$CDI_DEVICE && echo block); /busybox sleep 9999 & wait"]
    resources: {limits: {example.com/resource: "${EXTRA}"}}
  containers:
  - name: main
    image: holt.local/devices:1
    command: *wait
    resources: {limits: {example.com/resource: 1}}
