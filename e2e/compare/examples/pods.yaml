apiVersion: v1
kind: Pod
metadata: {name: plain}
spec:
  containers: [{name: app, image: "app:1"}]
  ephemeralContainers: [{name: debug, image: "debug:1", targetContainerName: app}]
status:
  phase: Running
  qosClass: BestEffort
  conditions: [{type: Ready, status: "True"}]
  hostIP: 127.0.0.1
  hostIPs: [{ip: 127.0.0.1}]
  podIP: 10.128.0.2
  podIPs: [{ip: 10.128.0.2}, {ip: "fd00::2"}]
  containerStatuses:
  - {name: app, image: "app:1", imageID: a, ready: true, restartCount: 0, state: {running: {}}, user: {linux: {uid: 1, gid: 1}}}
---
apiVersion: v1
kind: Pod
metadata: {name: environment}
spec:
  automountServiceAccountToken: false
  volumes: [{name: data, emptyDir: {}}]
  containers:
  - name: app
    image: app:1
    envFrom: [{prefix: A_, configMapRef: {name: a}}, {secretRef: {name: a}}]
    env:
    - {name: A, value: a}
    - {name: B, valueFrom: {fieldRef: {fieldPath: "metadata.labels['a']"}}}
    - {name: C, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
    - {name: D, valueFrom: {configMapKeyRef: {name: a, key: a}}}
    - {name: E, valueFrom: {secretKeyRef: {name: a, key: a}}}
    - {name: F, valueFrom: {fileKeyRef: {volumeName: data, path: a, key: A}}}
---
apiVersion: v1
kind: Pod
metadata: {name: probes}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app:1
    ports: [{name: http, containerPort: 80, hostPort: 8080}, {containerPort: 2, protocol: UDP}]
    livenessProbe: {httpGet: {port: http, path: /, httpHeaders: [{name: A, value: a}]}}
    readinessProbe: {tcpSocket: {port: 80}}
    startupProbe: {grpc: {port: 80}}
    lifecycle: {postStart: {exec: {command: [a]}}, preStop: {sleep: {seconds: 5}}}
---
apiVersion: v1
kind: Pod
metadata: {name: restarts}
spec:
  automountServiceAccountToken: false
  restartPolicy: Never
  activeDeadlineSeconds: 60
  initContainers:
  - {name: setup, image: "app:1"}
  - {name: sidecar, image: "app:1", restartPolicy: Always, readinessProbe: {exec: {command: [a]}}, resources: {requests: {cpu: 1}}}
  containers:
  - name: app
    image: app:1
    restartPolicy: Never
    restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
---
apiVersion: v1
kind: Pod
metadata: {name: resources}
spec:
  automountServiceAccountToken: false
  resourceClaims: [{name: gpu, resourceClaimName: gpu}, {name: net, resourceClaimTemplateName: net}]
  containers:
  - name: app
    image: app:1
    resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
    resources:
      requests: {cpu: 1, memory: 1Gi}
      limits: {cpu: 4, memory: 2Gi, example.com/gpu: 1, hugepages-2Mi: 4Mi}
      claims: [{name: gpu, request: a}]
status:
  phase: Pending
  qosClass: Burstable
  resourceClaimStatuses: [{name: net, resourceClaimName: a}]
  extendedResourceClaimStatus: {resourceClaimName: a, requestMappings: [{containerName: app, resourceName: example.com/gpu, requestName: a}]}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources}
spec:
  automountServiceAccountToken: false
  resources: {limits: {cpu: 4, memory: 2Gi}}
  containers: [{name: app, image: "app:1", resources: {requests: {cpu: 1}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: pod-requests}
spec:
  automountServiceAccountToken: false
  resources: {requests: {cpu: 2, memory: 1Gi}}
  containers: [{name: app, image: "app:1", resources: {limits: {cpu: 1, memory: 1Gi}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: mounts}
spec:
  automountServiceAccountToken: false
  volumes:
  - {name: host, hostPath: {path: /a, type: Directory}}
  - {name: other, persistentVolumeClaim: {claimName: a}}
  - {name: image, image: {reference: "app:1"}}
  - {name: memory, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
  - name: scratch
    ephemeral: {volumeClaimTemplate: {metadata: {labels: {a: b}}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}
  containers:
  - name: app
    image: app:1
    volumeMounts: [{name: host, mountPath: /a, readOnly: true, recursiveReadOnly: Enabled}, {name: image, mountPath: /b, subPath: b}]
    volumeDevices: [{name: other, devicePath: /dev/a}]
---
apiVersion: v1
kind: Pod
metadata: {name: files}
spec:
  automountServiceAccountToken: false
  containers: [{name: app, image: "app:1"}]
  volumes:
  - {name: a, secret: {secretName: a, items: [{key: a, path: a}]}}
  - {name: b, configMap: {name: a, items: [{key: a, path: a}, {key: b, path: other}]}}
  - name: c
    downwardAPI:
      items: [{path: a, fieldRef: {fieldPath: metadata.name}}, {path: other, resourceFieldRef: {containerName: app, resource: limits.cpu}}]
---
apiVersion: v1
kind: Pod
metadata: {name: projected}
spec:
  automountServiceAccountToken: false
  containers: [{name: app, image: "app:1"}]
  volumes:
  - name: a
    projected:
      sources:
      - secret: {name: a, items: [{key: a, path: other}]}
      - configMap: {name: a, items: [{key: a, path: b}]}
      - downwardAPI: {items: [{path: c, fieldRef: {fieldPath: metadata.name}}]}
      - serviceAccountToken: {path: d}
      - clusterTrustBundle: {name: a, path: e}
      - clusterTrustBundle: {signerName: example.com/a, labelSelector: {}, path: f}
      - podCertificate: {signerName: example.com/a, keyType: ED25519, credentialBundlePath: g}
---
apiVersion: v1
kind: Pod
metadata: {name: disks}
spec:
  automountServiceAccountToken: false
  containers: [{name: app, image: "app:1"}]
  volumes:
  - {name: a, nfs: {server: a, path: /a}}
  - {name: b, csi: {driver: example.com, nodePublishSecretRef: {name: a}}}
  - {name: c, iscsi: {targetPortal: a, iqn: "iqn.2001-04.com.example:a", lun: 1}}
  - {name: d, fc: {targetWWNs: [a], lun: 1}}
  - {name: e, rbd: {monitors: [a], image: a}}
  - {name: f, gitRepo: {repository: a}}
  - {name: g, flexVolume: {driver: a, options: {a: b}}}
  - {name: h, azureDisk: {diskName: a, diskURI: "https://example.com/a"}}
---
apiVersion: v1
kind: Pod
metadata: {name: security}
spec:
  automountServiceAccountToken: false
  os: {name: linux}
  hostUsers: false
  securityContext:
    runAsUser: 1
    supplementalGroups: [1]
    sysctls: [{name: net.ipv4.ip_local_port_range, value: 1024 65535}]
    seccompProfile: {type: Localhost, localhostProfile: a}
    appArmorProfile: {type: RuntimeDefault}
  containers:
  - name: app
    image: app:1
    securityContext:
      allowPrivilegeEscalation: false
      procMount: Unmasked
      capabilities: {add: [NET_ADMIN], drop: [ALL]}
      appArmorProfile: {type: Localhost, localhostProfile: a}
---
apiVersion: v1
kind: Pod
metadata: {name: windows}
spec:
  automountServiceAccountToken: false
  os: {name: windows}
  securityContext: {windowsOptions: {runAsUserName: a}}
  containers: [{name: app, image: "app:1", securityContext: {runAsNonRoot: true}}]
---
apiVersion: v1
kind: Pod
metadata:
  name: annotations
  annotations:
    container.apparmor.security.beta.kubernetes.io/app: runtime/default
    container.seccomp.security.alpha.kubernetes.io/app: runtime/default
    seccomp.security.alpha.kubernetes.io/pod: localhost/a
    controller.kubernetes.io/pod-deletion-cost: "5"
spec:
  automountServiceAccountToken: false
  containers: [{name: app, image: "app:1"}]
---
apiVersion: v1
kind: Pod
metadata: {name: host-network}
spec:
  automountServiceAccountToken: false
  hostNetwork: true
  hostPID: true
  containers: [{name: app, image: "app:1", ports: [{containerPort: 80}]}]
  initContainers: [{name: setup, image: "app:1", ports: [{containerPort: 81}]}]
---
apiVersion: v1
kind: Pod
metadata: {name: names}
spec:
  automountServiceAccountToken: false
  containers: [{name: app, image: "app:1"}]
  hostnameOverride: a.example.com
  hostAliases: [{ip: 10.0.0.1, hostnames: [a]}]
  dnsPolicy: None
  dnsConfig: {nameservers: [10.0.0.1], searches: [example.com], options: [{name: ndots, value: "2"}]}
  imagePullSecrets: [{name: a}]
  readinessGates: [{conditionType: example.com/a}]
---
apiVersion: v1
kind: Pod
metadata: {name: nodes}
spec:
  automountServiceAccountToken: false
  containers: [{name: app, image: "app:1"}]
  schedulingGates: [{name: example.com/a}]
  nodeSelector: {a: b}
  tolerations: [{key: a, operator: Equal, value: b, effect: NoSchedule}, {operator: Exists, effect: NoExecute, tolerationSeconds: 5}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - {matchExpressions: [{key: a, operator: In, values: [b]}], matchFields: [{key: metadata.name, operator: In, values: [a]}]}
      preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: a, operator: Gt, values: ["1"]}]}}]
---
apiVersion: v1
kind: Pod
metadata: {name: neighbours, labels: {app: a, other: b}}
spec:
  automountServiceAccountToken: false
  containers: [{name: app, image: "app:1"}]
  topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, minDomains: 2, labelSelector: {matchLabels: {app: a}}, matchLabelKeys: [other]}
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: zone, labelSelector: {matchExpressions: [{key: app, operator: Exists}]}, matchLabelKeys: [other], namespaces: [a]}
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: zone, labelSelector: {matchLabels: {app: a}}}}]
---
apiVersion: v1
kind: PodTemplate
metadata: {name: template}
template:
  metadata: {labels: {app: a}}
  spec:
    containers: [{name: app, image: "app:1"}]
