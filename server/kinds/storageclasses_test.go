package kinds_test

import (
	"strings"
	"testing"

	storagev1 "k8s.io/api/storage/v1"
)

func TestStorageClasses(t *testing.T) {
	const (
		classes    = "storageclasses.storage.k8s.io"
		attributes = "volumeattributesclasses.storage.k8s.io"
	)
	judge(t, []judged{
		{"class", classes, `{provisioner: Example.com/Disk, parameters: {a: b}, allowedTopologies: [{matchLabelExpressions: [{key: zone, values: [a, b]}]}]}`, nil},
		{"empty", classes, `{reclaimPolicy: Recycle, volumeBindingMode: Later}`,
			[]string{"provisioner: Required value", `reclaimPolicy: Unsupported value: "Recycle": supported values: "Delete", "Retain"`,
				`volumeBindingMode: Unsupported value: "Later": supported values: "Immediate", "WaitForFirstConsumer"`}},
		{"parameters", classes, `{provisioner: a b, parameters: {"": a, b: "` + strings.Repeat("x", 256<<10) + `"}}`,
			[]string{`provisioner: Invalid value: "a b": name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')`,
				`parameters: Invalid value: "": field can not be empty.`, "parameters: Too long: may not be more than 262144 bytes"}},
		{"topologies", classes, `{provisioner: a, allowedTopologies: [{matchLabelExpressions: [{key: z, values: [a, a]}, {key: z}]}, {},
			{matchLabelExpressions: [{key: a, values: [b]}]}, {matchLabelExpressions: [{key: a, values: [b]}]}]}`,
			[]string{`allowedTopologies[0].matchLabelExpressions[0].values[1]: Duplicate value: "a"`,
				"allowedTopologies[0].matchLabelExpressions[1].values: Required value",
				`allowedTopologies[0].matchLabelExpressions[1].key: Duplicate value: "z"`,
				"allowedTopologies[1].matchLabelExpressions: Required value", `allowedTopologies[3].matchLabelExpressions: Duplicate value: ""`}},
		{"attributes", attributes, `{driverName: a.example, parameters: {a: b}}`, nil},
		{"no attributes", attributes, `{}`, []string{"driverName: Required value", "parameters: Required value: must contain at least one key/value pair"}},
	})
	judgeChanges(t, []changed{
		{"class", classes, `{provisioner: a}`, `{provisioner: b, parameters: {a: b}, reclaimPolicy: Retain, volumeBindingMode: WaitForFirstConsumer, allowVolumeExpansion: true}`,
			[]string{`parameters: Invalid value: {"a":"b"}: field is immutable`, `provisioner: Invalid value: "b": field is immutable`,
				`reclaimPolicy: Invalid value: "Retain": field is immutable`, `volumeBindingMode: Invalid value: "WaitForFirstConsumer": field is immutable`}},
		{"attributes", attributes, `{driverName: a, parameters: {a: b}}`, `{driverName: b, parameters: {a: c}}`,
			[]string{"driverName: Forbidden: updates to driverName are forbidden.", "parameters: Forbidden: updates to parameters are forbidden."}},
	})
	show(t, []shown{
		{"class", classes, `{metadata: {name: fast, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}, provisioner: p, reclaimPolicy: Retain, allowVolumeExpansion: true}`,
			[]any{"fast (default)", "p", "Retain", "Immediate", true, "<unknown>"}},
		{"attributes", attributes, `{driverName: d}`, []any{"d", "<unknown>"}},
	})
}

func TestVolumeAttachments(t *testing.T) {
	const name = "volumeattachments.storage.k8s.io"
	const to = `attacher: csi.example, nodeName: n1, source: `
	judge(t, []judged{
		{"attachment", name, `{spec: {` + to + `{persistentVolumeName: v}}}`, nil},
		{"inline", name, `{spec: {` + to + `{inlineVolumeSpec: {accessModes: [ReadWriteOnce], csi: {driver: csi.example, volumeHandle: h}}}}}`, nil},
		{"nothing", name, `{spec: {nodeName: A}}`,
			[]string{"spec.attacher: Required value", "spec.source: Required value: must specify exactly one of inlineVolumeSpec and persistentVolumeName",
				`spec.nodeName: Invalid value: "A": ` + notSubdomain}},
		{"both", name, `{spec: {` + to + `{persistentVolumeName: v, inlineVolumeSpec: {}}}}`,
			[]string{"spec.source: Forbidden: must specify exactly one of inlineVolumeSpec and persistentVolumeName"}},
		{"odd inline", name, `{spec: {` + to + `{inlineVolumeSpec: {capacity: {storage: 1Gi}, storageClassName: a, volumeMode: Block, persistentVolumeReclaimPolicy: Delete, claimRef: {}, nodeAffinity: {}, hostPath: {path: /a}}}}}`,
			[]string{"spec.source.inlineVolumeSpec.claimRef: Forbidden: may not be specified in the context of inline volumes",
				"spec.source.inlineVolumeSpec.capacity: Forbidden: may not be specified in the context of inline volumes",
				"spec.source.inlineVolumeSpec.persistentVolumeReclaimPolicy: Forbidden: may only be Retain in the context of inline volumes",
				"spec.source.inlineVolumeSpec.nodeAffinity: Forbidden: may not be specified in the context of inline volumes",
				"spec.source.inlineVolumeSpec.storageClassName: Forbidden: may not be specified in the context of inline volumes",
				"spec.source.inlineVolumeSpec.volumeMode: Forbidden: may not specify volumeMode other than Filesystem in the context of inline volumes",
				"spec.source.inlineVolumeSpec.csi: Required value: has to be specified in the context of inline volumes",
				"spec.source.inlineVolumeSpec.accessModes: Required value"}},
	})
	judgeChanges(t, []changed{
		{"node", name, `{spec: {` + to + `{persistentVolumeName: v}}}`, `{spec: {attacher: csi.example, nodeName: n2, source: {persistentVolumeName: v}}}`,
			[]string{`spec: Invalid value: {"attacher":"csi.example","source":{"persistentVolumeName":"v"},"nodeName":"n2"}: field is immutable`}},
	})
	show(t, []shown{{"attachment", name, `{spec: {` + to + `{persistentVolumeName: v}}, status: {attached: true}}`, []any{"csi.example", "v", "n1", true, "<unknown>"}}})
	k := find(t, name)
	code := int32(-1)
	obj := k.New().(*storagev1.VolumeAttachment)
	errs := k.Subresources["status"].Update(obj, &storagev1.VolumeAttachment{Status: storagev1.VolumeAttachmentStatus{
		AttachmentMetadata: map[string]string{"a": strings.Repeat("x", 256<<10)},
		AttachError:        &storagev1.VolumeError{Message: strings.Repeat("x", 1025)}, DetachError: &storagev1.VolumeError{ErrorCode: &code}}})
	var got []string
	for _, err := range errs {
		got = append(got, err.Error())
	}
	sameProblems(t, got, "status.attachmentMetadata: Too long: may not be more than 262144 bytes", "status.attachError.message: Too long: may not be more than 1024 bytes",
		"status.detachError.errorCode: Invalid value: -1: must be between 0 and 2147483647, inclusive")
	if k.Subresources["status"].Meta != nil {
		t.Error("the metadata is taken with the status")
	}
}

func TestCSIObjects(t *testing.T) {
	const (
		drivers    = "csidrivers.storage.k8s.io"
		nodes      = "csinodes.storage.k8s.io"
		capacities = "csistoragecapacities.storage.k8s.io"
	)
	judge(t, []judged{
		{"driver", drivers, `{spec: {tokenRequests: [{audience: a, expirationSeconds: 600}], serviceAccountTokenInSecrets: true}}`, nil},
		{"odd driver", drivers, `{spec: {fsGroupPolicy: Some, volumeLifecycleModes: [Short], nodeAllocatableUpdatePeriodSeconds: 9, serviceAccountTokenInSecrets: true}}`,
			[]string{`spec.fsGroupPolicy: Unsupported value: "Some": supported values: "File", "None", "ReadWriteOnceWithFSType"`,
				`spec.volumeLifecycleModes: Unsupported value: "Short": supported values: "Persistent", "Ephemeral"`,
				"spec.nodeAllocatableUpdatePeriodSeconds: Invalid value: 9: must be greater than or equal to 10 seconds",
				"spec.serviceAccountTokenInSecrets: Invalid value: true: serviceAccountTokenInSecrets is set but no tokenRequests are specified"}},
		{"tokens", drivers, `{spec: {tokenRequests: [{audience: a, expirationSeconds: 599}, {audience: a}, {audience: b, expirationSeconds: 4294967297}]}}`,
			[]string{"spec.tokenRequests[0].expirationSeconds: Invalid value: 599: may not specify a duration less than 10 minutes",
				`spec.tokenRequests[1].audience: Duplicate value: "a"`,
				"spec.tokenRequests[2].expirationSeconds: Invalid value: 4294967297: may not specify a duration larger than 2^32 seconds"}},
		{"node", nodes, `{spec: {drivers: [{name: a.example, nodeID: x, topologyKeys: [zone], allocatable: {count: 3}}]}}`, nil},
		{"odd node", nodes, `{spec: {drivers: [{name: a, nodeID: "", topologyKeys: [a, a], allocatable: {count: -1}}, {name: a, nodeID: "` + strings.Repeat("x", 257) + `"}]}}`,
			[]string{"spec.drivers[0].nodeID: Required value", "spec.drivers[0].allocatable.count: Invalid value: -1: must be greater than or equal to 0",
				`spec.drivers[0]: Duplicate value: "a"`, `spec.drivers[1].nodeID: Invalid value: "` + strings.Repeat("x", 257) + `": must be 256 characters or less`,
				`spec.drivers[1].name: Duplicate value: "a"`}},
		{"capacity", capacities, `{storageClassName: fast, capacity: 1Gi, nodeTopology: {matchLabels: {a: b}}}`, nil},
		{"odd capacity", capacities, `{storageClassName: A, capacity: -1}`,
			[]string{`storageClassName: Invalid value: "A": ` + notSubdomain, `capacity: Invalid value: "-1": must be greater than or equal to 0`}},
	})
	judgeChanges(t, []changed{
		{"driver", drivers, `{spec: {}}`, `{spec: {attachRequired: false, podInfoOnMount: true, volumeLifecycleModes: [Ephemeral]}}`,
			[]string{"spec.attachedRequired: Invalid value: false: field is immutable", `spec.volumeLifecycleModes: Invalid value: ["Ephemeral"]: field is immutable`}},
		{"node", nodes, `{spec: {drivers: [{name: a, nodeID: x}, {name: b, nodeID: y}]}}`, `{spec: {drivers: [{name: a, nodeID: x, allocatable: {count: 1}}, {name: b, nodeID: z}]}}`,
			[]string{`spec.drivers: Invalid value: {"name":"b","nodeID":"z","topologyKeys":null}: field is immutable`}},
		{"capacity", capacities, `{storageClassName: a}`, `{storageClassName: a, capacity: 1}`, nil},
		{"another class", capacities, `{storageClassName: a}`, `{storageClassName: b, nodeTopology: {}}`,
			[]string{"nodeTopology: Invalid value: {}: field is immutable", `storageClassName: Invalid value: "b": field is immutable`}},
	})
	show(t, []shown{
		{"driver", drivers, `{spec: {tokenRequests: [{audience: a}, {audience: b}]}}`, []any{true, false, false, "a,b", false, "<none>", "<unknown>"}},
		{"node", nodes, `{spec: {drivers: [{name: a}]}}`, []any{int64(1), "<unknown>"}},
		{"capacity", capacities, `{storageClassName: fast}`, []any{"fast", "<unset>"}},
	})
	k := find(t, drivers)
	first := create(t, k, `{spec: {}}`)
	second, errs := update(t, k, first, `{spec: {podInfoOnMount: true}}`)
	sameProblems(t, errs)
	if first.GetGeneration() != 0 || second.GetGeneration() != 1 {
		t.Errorf("generations %d and %d", first.GetGeneration(), second.GetGeneration())
	}
}

func TestRuntimeClasses(t *testing.T) {
	const name = "runtimeclasses.node.k8s.io"
	judge(t, []judged{
		{"class", name, `{handler: runc, overhead: {podFixed: {cpu: 10m}}, scheduling: {nodeSelector: {a: b}, tolerations: [{key: a, operator: Exists}]}}`, nil},
		{"empty", name, `{}`, []string{"handler: Required value"}},
		{"wrong", name, `{handler: A, overhead: {podFixed: {cpu: -1}}, scheduling: {tolerations: [{key: a, operator: Exists, effect: NoExecute, tolerationSeconds: 1}, {key: a, operator: Exists, effect: NoExecute, tolerationSeconds: 2}]}}`,
			[]string{`handler: Invalid value: "A": a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')`,
				`overhead.limits[cpu]: Invalid value: "-1": must be greater than or equal to 0`,
				`scheduling.tolerations[1]: Duplicate value: {"key":"a","operator":"Exists","effect":"NoExecute"}`}},
	})
	judgeChanges(t, []changed{{"handler", name, `{handler: a}`, `{handler: b}`, []string{`handler: Invalid value: "b": field is immutable`}}})
	show(t, []shown{{"class", name, `{handler: runc}`, []any{"runc", "<unknown>"}}})
}
