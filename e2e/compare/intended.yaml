# The differences that Holt means to have. Each pattern is matched against "CAUSE | VERB KIND EXAMPLE: CHANGE".
# "manual" is a phrase of docs/reference/kubernetes-differences.md, which explains the difference.
- manual: warns about what it does not act on
  match:
  - '^warning that Holt adds: .*(Holt|stays closed|use a Service)'
- manual: repeats its warnings whenever the generation changes
  match:
  - '^warning that Holt adds: .* \| update '
- manual: at most 16 warnings of 512 characters
  match:
  - '^warning that Holt \w+: .* \| create .* = "a{150}'
- manual: no warning that Endpoints are deprecated
  match:
  - '^warning that Holt lacks: v1 Endpoints is deprecated'
- manual: the further errors can differ
  match:
  - '^further error that Holt '
- manual: names the field that the client wrote
  match:
  - '^path: spec.versions\S*, in Kubernetes spec\.(version|validation|subresources|additionalPrinterColumns|selectableFields)\b'
  - '^path: \S*(fieldRef.apiVersion|cephfs|downwardAPI|serviceAccountToken.path|strategy.type|clientConfig.service.name\w*|stubPKCS10Request), '
  - '^path: (spec.selector, .*without spec.selector|metadata.name, in Kubernetes spec.names|spec.devices.constraints, .*distinctAttribute)'
  - '^path: (metadata.annotations|status.(allocatable|capacity|phase|conditions\S*)), '
  - '^path: .* \| (resize Pod|(create|update) PersistentVolume |create Pod \S+ spec.volumes.\d+.(hostPath|emptyDir) = )'
- manual: gets 403, 409 or 422
  match:
  - '^status code: (403, in Kubernetes 422 .*spec.overhead|409, in Kubernetes 422 .*metadata.uid|422, in Kubernetes 500)'
- manual: keeps their stored values
  match:
  - '\| update .*: (without )?metadata\.(name|generateName|selfLink|deletion\w+)\b'
  - '\| create ConfigMap \S+ metadata.generation '
  - '^only Holt accepts: status.qosClass'
  - '^object: status.phase \| status Pod \S+ (without status.phase|status = |status.phase = "")'
- manual: counts only the changes that are stored
  match:
  - '^object: metadata.generation \| (\w+ APIService|update .*(deprecatedTopology|caBundle = ""))'
  - '^object: metadata.generation \| update ResourceSlice .*(ints|bools|strings|versions|nodeAllocatable|partitionType|skipNode|compatibilityGroups)'
- manual: a finalizer without a domain
  match:
  - '^only Holt accepts: metadata.(finalizers|generateName)'
- manual: These values are refused
  match:
  - '^only Holt refuses: (ports.port|status.phase|\S*(capacity|capacity.requests|matchAttribute)|metadata.generateName): '
  - '^only Holt refuses: spec.(ports.nodePort|healthCheckNodePort): .*(ExternalName|valid range)'
- manual: Fields behind a feature gate
  match:
  - '\| .*\b(stopSignal|grpc.mode|httpGet.protocol|bindMountOptions|emptyDir.mode|defaultUser|schedulingGroup|evictionResponders)\b'
  - '\| .*(volumes\S*\.user =|"user":|operator\W+(Lt|Gt)"|dataSourceRef.namespace|podPreemptionPolicy|configSource|status.config )'
  - '\| .*(Lease \S+ spec.(strategy|preferredHolder)|volumeHealth|healthStatus|volumeStatus|nodeAllocatableResourceClaimStatuses)'
- manual: types of volumes that Holt cannot mount
  match:
  - '^(only Holt accepts|object): spec.volumes.(azure|aws|cephfs|cinder|fc|flex|flocker|persistentDisk|git|gluster|iscsi|photon|portworx|quobyte|rbd|scale|storageos|vsphere)'
  - '^(only Holt accepts|path): .*(windows|\| \w+ Pod windows:)'
  - '^(path|only Holt refuses): .*\| update Pod disks: spec.volumes.[2-7]'
  - '^only Holt accepts: status\S*(\.user\.|declaredFeatures)'
  - '^object: status\S*allocatedResources \| status Pod'
- manual: "`fileKeyRef.optional` stays unset"
  match:
  - '^object: \S*fileKeyRef.optional|\| update Pod .*fileKeyRef.optional = false'
- manual: scheduler applies these keys
  match:
  - '^object: spec.(affinity|topologySpreadConstraints)\S*labelSelector\S* \| \w+ Pod neighbours'
  - '^only Holt accepts: .*exists in both matchLabelKeys and labelSelector'
- manual: tolerates memory pressure
  match:
  - '^object: spec.tolerations.(key|operator|effect) \| \w+ Pod (\S+ spec.\S*[rR]esources|\S*(resources|requests|restarts):)'
- manual: "`runtime/default` is ignored"
  match:
  - '^object: spec.containers.securityContext\S* \| \w+ Pod annotations'
- manual: deleted together with a selector
  match:
  - '^OpenAPI: only Holt has it \| DELETE /api/v1/namespaces$'
- manual: The resource `bindings`
  match:
  - '^OpenAPI: only Kubernetes has it \| (POST \S+/bindings$|v\d \S+\.v1\.Binding\b)'
- manual: Fields behind a feature gate
  match:
  - '^OpenAPI: only Kubernetes has it \| \w+ \S+/csinodes/\{name\}/status$'
- manual: also describes the kinds that Kubernetes gets from add-ons
  match:
  - '^OpenAPI: only Holt has it \| v2 (dev\.holt|io\.k8s\.(metrics|networking\.gateway|storage\.snapshot)|\S+\.v1\.Duration)'
- manual: omits the paths of discovery
  match:
  - '^OpenAPI: only Kubernetes has it \| (GET \S+/$|GET \S+/watch/|(HEAD|OPTIONS) \S+/proxy$|\w+ \S+/proxy/\{path\}$)'
  - '^OpenAPI: only Kubernetes has it \| v\d io\.k8s\.apimachinery\S+\.(API\w+|GroupVersionForDiscovery|ServerAddressByClientCIDR|WatchEvent|Info)\b'
  - '^OpenAPI: another x-kubernetes-group-version-kind \| \S+ \S+\.DeleteOptions$'
- manual: defaults that are only a zero value
  match:
  - '^OpenAPI: Holt lacks (zero default|x-kubernetes-unions) '
  - '^OpenAPI: Holt adds x-kubernetes-int-or-string '
