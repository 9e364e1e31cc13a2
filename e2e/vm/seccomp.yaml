# Two containers that can run the machine's programs, with and without the default seccomp filter.
apiVersion: v1
kind: Pod
metadata: {name: seccomp}
spec:
  containers:
  - name: confined
    image: holt.local/toolbox:1
    volumeMounts: &programs
    - {name: usr, mountPath: /usr, readOnly: true}
    - {name: usr, mountPath: /lib, subPath: lib, readOnly: true}
    - {name: usr, mountPath: /lib64, subPath: lib64, readOnly: true}
    securityContext: {seccompProfile: {type: RuntimeDefault}}
  - name: unconfined
    image: holt.local/toolbox:1
    volumeMounts: *programs
    securityContext: {seccompProfile: {type: Unconfined}}
  volumes: [{name: usr, hostPath: {path: /usr}}]
