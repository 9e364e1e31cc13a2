package kinds_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const notLabel = `a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')`

func TestResourceClaims(t *testing.T) {
	const name = "resourceclaims.resource.k8s.io"
	claim := func(fields string) string { return `{spec: {devices: {` + fields + `}}}` }
	judge(t, []judged{
		{"claim", name, claim(`requests: [{name: a, exactly: {deviceClassName: gpu, selectors: [{cel: {expression: "true"}}], tolerations: [{operator: Exists}]}},
			{name: b, firstAvailable: [{name: x, deviceClassName: big}, {name: y, deviceClassName: small, allocationMode: All}]}],
			constraints: [{requests: [a, b/x], matchAttribute: gpu.example/model}], config: [{requests: [a], opaque: {driver: gpu.example, parameters: {a: b}}}]`), nil},
		{"requests", name, claim(`requests: [{name: A}, {name: a, exactly: {}, firstAvailable: [{}]}, {name: b, exactly: {allocationMode: All, count: 1}}, {name: b, exactly: {deviceClassName: x, count: -1}}, {name: c, exactly: {deviceClassName: x, allocationMode: Some, selectors: [{}], tolerations: [{key: a, operator: Exists, value: b, effect: Never}, {}]}}]`),
			[]string{`spec.devices.requests[0].name: Invalid value: "A": ` + notLabel,
				"spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required",
				"spec.devices.requests[1]: Invalid value: null: exactly one of `exactly` or `firstAvailable` is required, but multiple fields are set",
				"spec.devices.requests[2].exactly.deviceClassName: Required value",
				"spec.devices.requests[2].exactly.count: Invalid value: 1: must not be specified when allocationMode is 'All'",
				"spec.devices.requests[3].exactly.count: Invalid value: -1: must be greater than zero",
				"spec.devices.requests[4].exactly.selectors[0].cel: Required value",
				`spec.devices.requests[4].exactly.allocationMode: Unsupported value: "Some": supported values: "All", "ExactCount"`,
				"spec.devices.requests[4].exactly.tolerations[0].value: Invalid value: \"b\": must be empty for operator `Exists`",
				`spec.devices.requests[4].exactly.tolerations[0].effect: Unsupported value: "Never": supported values: "NoExecute", "NoSchedule", "None"`,
				`spec.devices.requests[3]: Duplicate value: "b"`}},
		{"references", name, claim(`requests: [{name: a, exactly: {deviceClassName: x}}], constraints: [{requests: [a, a, b, a/x, a/b/c], matchAttribute: model}, {}], config: [{requests: [a]}, {opaque: {driver: d, parameters: [1]}}]`),
			[]string{`spec.devices.constraints[0].requests[2]: Invalid value: "b": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'`,
				`spec.devices.constraints[0].requests[3]: Invalid value: "a/x": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'`,
				`spec.devices.constraints[0].requests[4]: Invalid value: "a/b/c": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'`,
				`spec.devices.constraints[0].requests[1]: Duplicate value: "a"`,
				`spec.devices.constraints[0].matchAttribute: Invalid value: "model": a fully qualified name must be a domain and a name separated by a slash`,
				`spec.devices.constraints[1]: Required value: exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set`,
				"spec.devices.config[0].opaque: Required value",
				`spec.devices.config[1].opaque.parameters: Invalid value: "<value omitted>": must be a valid JSON object`}},
	})
	judgeChanges(t, []changed{
		{"claim", name, claim(`requests: [{name: a, exactly: {deviceClassName: x}}]`), claim(``), []string{`spec: Invalid value: {"devices":{"requests":null}}: field is immutable`}},
	})
	show(t, []shown{
		{"pending", name, `{}`, []any{"pending", "<unknown>"}},
		{"reserved", name, `{status: {allocation: {}, reservedFor: [{uid: a}]}}`, []any{"allocated,reserved", "<unknown>"}},
		{"going", name, `{metadata: {deletionTimestamp: "2030-01-01T00:00:00Z"}, status: {allocation: {}}}`, []any{"deleted,allocated", "<unknown>"}},
	})
}

func TestResourceClaimStatus(t *testing.T) {
	k := find(t, "resourceclaims.resource.k8s.io")
	const spec = `spec: {devices: {requests: [{name: a, exactly: {deviceClassName: x}}]}}`
	const got = `allocation: {devices: {results: [{request: a, driver: d.example, pool: p, device: one}]}}`
	stored := create(t, k, `{`+spec+`}`).(*resourcev1.ResourceClaim)
	take := func(status string) []string {
		var errs []string
		for _, err := range k.Subresources["status"].Update(stored, parse(t, k, `{status: {`+status+`}}`)) {
			errs = append(errs, err.Error())
		}
		return errs
	}
	sameProblems(t, take(got+`, reservedFor: [{resource: pods, name: a, uid: u}], devices: [{driver: d.example, pool: p, device: one, networkData: {ips: [10.0.0.1/24]}}]`))
	sameProblems(t, take(strings.Replace(got, "one", "two", 1)+`, devices: [{driver: d.example, pool: p, device: one}, {driver: D_, pool: P, device: two, shareID: X, data: [1]}]`),
		`status.devices[0].driver: Invalid value: "D_": `+notSubdomain, `status.devices[0].pool: Invalid value: "P": `+notSubdomain,
		`status.devices[0].shareID: Invalid value: "X": error validating uid: invalid UUID length: 1`,
		`status.devices[0]: Invalid value: "D_/P/two/X": must be an allocated device in the claim`,
		`status.devices[0].data: Invalid value: "<value omitted>": must be a valid JSON object`,
		`status.allocation: Invalid value: {"devices":{"results":[{"request":"a","driver":"d.example","pool":"p","device":"two"}]}}: field is immutable`)
	stored.Status = resourcev1.ResourceClaimStatus{}
	sameProblems(t, take(`reservedFor: [{uid: u}, {uid: u}]`), "status.reservedFor[0].resource: Required value", "status.reservedFor[0].name: Required value",
		"status.reservedFor[1].resource: Required value", "status.reservedFor[1].name: Required value", `status.reservedFor[1]: Duplicate value: "u"`,
		"status.reservedFor: Forbidden: may not be specified when `allocated` is not set")
	stored.Status = resourcev1.ResourceClaimStatus{}
	sameProblems(t, take(`allocation: {devices: {results: [{request: b, driver: d, pool: p, device: one, bindingConditions: [a], bindingFailureConditions: []}], config: [{source: Else}]}}`),
		`status.allocation.devices.results[0].request: Invalid value: "b": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'`,
		`status.allocation.devices.results[0].bindingFailureConditions: Invalid value: []: bindingFailureConditions are required to use bindingConditions`,
		`status.allocation.devices.config[0].source: Unsupported value: "Else": supported values: "FromClaim", "FromClass"`,
		"status.allocation.devices.config[0].opaque: Required value")
	// A claim that is being deleted gets no more users, and what is given back takes its reports with it.
	stored.Status = resourcev1.ResourceClaimStatus{}
	sameProblems(t, take(got+`, devices: [{driver: d.example, pool: p, device: one}]`))
	sameProblems(t, take(`devices: [{driver: d.example, pool: p, device: one}]`))
	if len(stored.Status.Devices) > 0 {
		t.Errorf("still reported: %+v", stored.Status.Devices)
	}
	now := metav1.Now()
	stored.Status.Allocation = &resourcev1.AllocationResult{}
	stored.DeletionTimestamp = &now
	stored.Status.ReservedFor = []resourcev1.ResourceClaimConsumerReference{{Resource: "pods", Name: "a", UID: types.UID("u")}}
	sameProblems(t, take(`allocation: {devices: {}}, reservedFor: [{resource: pods, name: b, uid: v}]`),
		"status.reservedFor: Forbidden: new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set")
}

func TestResourceSlices(t *testing.T) {
	const name = "resourceslices.resource.k8s.io"
	slice := func(fields string) string {
		return `{metadata: {` + born + `}, spec: {driver: gpu.example, pool: {name: n1, resourceSliceCount: 1}, ` + fields + `}}`
	}
	judge(t, []judged{
		{"slice", name, slice(`nodeName: n1, devices: [{name: one, attributes: {model: {string: a}, gpu.example/v: {version: 1.2.3}}, capacity: {memory: {value: 1Gi}}, taints: [{key: a, effect: NoSchedule}]}]`), nil},
		{"shared", name, slice(`allNodes: true, devices: [{name: one, allowMultipleAllocations: true, capacity: {memory: {value: 10Gi, requestPolicy: {default: 1Gi, validRange: {min: 1Gi, max: 9Gi, step: 2Gi}}}}}]`), nil},
		{"counters", name, slice(`perDeviceNodeSelection: true, sharedCounters: [{name: a, counters: {memory: {value: 1}}}]`), nil},
		{"empty", name, `{spec: {}}`, []string{"spec.driver: Required value", "spec.pool.name: Required value", "spec.pool.resourceSliceCount: Invalid value: 0: must be greater than zero",
			"spec: Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"}},
		{"places", name, slice(`nodeName: n1, allNodes: true, perDeviceNodeSelection: false, sharedCounters: [{}], devices: [{name: one, nodeName: n1}]`),
			[]string{"spec.perDeviceNodeSelection: Invalid value: false: must be either unset or set to true",
				"spec: Invalid value: \"{`nodeName`, `allNodes`}\": exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required, but multiple fields are set",
				"spec: Invalid value: \"\": only one of `sharedCounters` or `devices` is allowed",
				"spec.devices[0]: Invalid value: null: `nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec",
				"spec.sharedCounters[0].name: Required value", "spec.sharedCounters[0].counters: Required value"}},
		{"devices", name, slice(`allNodes: true, devices: [{name: A, attributes: {1a: {}, a/: {int: 1, bool: true}, b: {version: x}}, taints: [{}], consumesCounters: [{}], bindingFailureConditions: [a]}, {name: one}, {name: one}]`),
			[]string{`spec.devices[0].name: Invalid value: "A": ` + notLabel,
				`spec.devices[0].attributes: Invalid value: "1a": a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is '[A-Za-z_][A-Za-z0-9_]*')`,
				`spec.devices[0].attributes[1a]: Invalid value: "": exactly one value must be specified`,
				`spec.devices[0].attributes: Invalid value: "": the name must not be empty`,
				`spec.devices[0].attributes[a/]: Invalid value: {"int":1,"bool":true}: exactly one value must be specified`,
				`spec.devices[0].attributes[b].version: Invalid value: "x": must be a string compatible with semver.org spec 2.0.0`,
				"spec.devices[0].taints[0].key: Invalid value: \"\": name part must be non-empty",
				"spec.devices[0].taints[0].key: Invalid value: \"\": name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')",
				"spec.devices[0].taints[0].effect: Required value",
				"spec.devices[0].consumesCounters[0].counterSet: Required value", "spec.devices[0].consumesCounters[0].counters: Required value",
				"spec.devices[0].bindingConditions: Invalid value: null: bindingConditions are required to use bindingFailureConditions",
				`spec.devices[2]: Duplicate value: "one"`}},
		{"capacities", name, slice(`allNodes: true, devices: [{name: a, capacity: {m: {value: 1, requestPolicy: {}}}}, {name: b, allowMultipleAllocations: true, capacity: {m: {value: 4, requestPolicy: {default: 3, validValues: [2, 1, 5]}}, size: {value: 4, requestPolicy: {default: 2500m, validRange: {min: 1, max: 5, step: 4}}}}}]`),
			[]string{"spec.devices[0].capacity[m].requestPolicy: Forbidden: allowMultipleAllocations must be true",
				`spec.devices[1].capacity[m].requestPolicy.validValues[1]: Invalid value: "1": values must be sorted in ascending order`,
				`spec.devices[1].capacity[m].requestPolicy.validValues[2]: Invalid value: "5": option is larger than capacity value: 4`,
				`spec.devices[1].capacity[m].requestPolicy.validValues: Invalid value: "3": default value is not valid according to the requestPolicy`,
				`spec.devices[1].capacity[size].requestPolicy.validRange.max: Invalid value: "5": max is larger than capacity value: 4`,
				`spec.devices[1].capacity[size].requestPolicy.validRange.step: Invalid value: "4": one step 5 is larger than capacity value: 4`,
				`spec.devices[1].capacity[size].requestPolicy.validRange.step: Invalid value: "2500m": value is not a multiple of a given step (4) from (1)`}},
		{"many", name, slice(`allNodes: true, devices: [` + strings.Repeat("{name: a},", 129) + `]`), []string{"spec.devices: Too many: 129: must have at most 128 items"}},
	})
	judgeChanges(t, []changed{
		{"driver", name, slice(`nodeName: n1`), `{spec: {driver: b, pool: {name: p, resourceSliceCount: 1}, nodeName: n2}}`,
			[]string{`spec.pool.name: Invalid value: "p": field is immutable`, `spec.driver: Invalid value: "b": field is immutable`, `spec.nodeName: Invalid value: "n2": field is immutable`}},
	})
	show(t, []shown{{"slice", name, slice(`nodeName: n1`), []any{"n1", "gpu.example", "n1", "5m"}}})
	k := find(t, name)
	first := create(t, k, slice(`nodeName: n1, devices: [{name: a, taints: [{key: x, effect: NoSchedule}], attributes: {a: {ints: [1]}}}]`)).(*resourcev1.ResourceSlice)
	d := first.Spec.Devices[0]
	if since := d.Taints[0].TimeAdded; since == nil || !since.Equal(&first.CreationTimestamp) || d.Attributes["a"].IntValues != nil {
		t.Errorf("%+v", d)
	}
	want := map[string]string{"spec.nodeName": "n1", "spec.driver": "gpu.example", "spec.pool.name": "n1"}
	if diff := cmp.Diff(want, map[string]string(k.Fields(first))); diff != "" {
		t.Error(diff)
	}
	again, errs := update(t, k, first, slice(`nodeName: n1, devices: [{name: a, taints: [{key: x, effect: NoSchedule}]}, {name: b}]`))
	sameProblems(t, errs)
	if since := again.(*resourcev1.ResourceSlice).Spec.Devices[0].Taints[0].TimeAdded; since == nil || !since.Equal(&first.CreationTimestamp) || again.GetGeneration() != 2 {
		t.Errorf("%+v", again)
	}
}

func TestDeviceClassesTemplatesAndRules(t *testing.T) {
	const (
		classes   = "deviceclasses.resource.k8s.io"
		templates = "resourceclaimtemplates.resource.k8s.io"
		rules     = "devicetaintrules.resource.k8s.io"
	)
	judge(t, []judged{
		{"class", classes, `{spec: {selectors: [{cel: {expression: "device.driver == 'a'"}}], extendedResourceName: example.com/gpu}}`, nil},
		{"odd class", classes, `{spec: {selectors: [{cel: {expression: ""}}], config: [{}], extendedResourceName: kubernetes.io/gpu}}`,
			[]string{"spec.selectors[0].cel.expression: Required value", "spec.config[0].opaque: Required value",
				`spec.extendedResourceName: Invalid value: "kubernetes.io/gpu": must be a valid extended resource name`}},
		{"template", templates, `{spec: {metadata: {labels: {a: b}}, spec: {devices: {requests: [{name: a, exactly: {deviceClassName: x}}]}}}}`, nil},
		{"odd template", templates, `{spec: {metadata: {annotations: {"a b": c}}, spec: {devices: {requests: [{name: a}]}}}}`,
			[]string{`spec.metadata.annotations: Invalid value: "a b": name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')`,
				"spec.spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required"}},
		{"rule", rules, `{spec: {deviceSelector: {driver: a.example, pool: p, device: d}, taint: {key: a, value: b, effect: NoExecute}}}`, nil},
		{"odd rule", rules, `{spec: {deviceSelector: {driver: "", pool: A, device: B}, taint: {key: a, effect: Maybe}}}`,
			[]string{"spec.deviceSelector.driver: Required value", `spec.deviceSelector.pool: Invalid value: "A": ` + notSubdomain, `spec.deviceSelector.device: Invalid value: "B": ` + notLabel,
				`spec.taint.effect: Unsupported value: "Maybe": supported values: "NoExecute", "NoSchedule", "None"`}},
	})
	judgeChanges(t, []changed{
		{"template", templates, `{spec: {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: x}}]}}}}`, `{spec: {spec: {devices: {}}}}`,
			[]string{`spec: Invalid value: {"metadata":{},"spec":{"devices":{"requests":null}}}: field is immutable`}},
		{"rule", rules, `{spec: {taint: {key: a, effect: None}}}`, `{spec: {taint: {key: b, effect: NoExecute}}}`, nil},
	})
	show(t, []shown{
		{"class", classes, `{}`, []any{"<unknown>"}},
		{"rule", rules, `{spec: {taint: {key: a, value: b, effect: None, timeAdded: "2030-01-01T00:00:00Z"}}}`, []any{"a", "b", "None", "5m", "<unknown>"}},
	})
}
