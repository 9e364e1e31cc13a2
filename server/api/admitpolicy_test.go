package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holt-project/holt/server/audit"
)

func policyFor(resource, spec string) string {
	return `{metadata: {name: p}, spec: {matchConstraints: {resourceRules: [{` + anyOperationsOn + `[` + resource + `]}]}, ` + spec + `}}`
}

// setPolicy replaces the phase's policy and binding.
func setPolicy(c *cluster, phase, policy, binding string) {
	c.t.Helper()
	c.must("DELETE", registrations+phase+"admissionpolicies", "", 200)
	c.must("DELETE", registrations+phase+"admissionpolicybindings", "", 200)
	register(c, phase+"admissionpolicies", policy, 201)
	register(c, phase+"admissionpolicybindings", `{metadata: {name: b}, spec: {policyName: p, `+binding+`}}`, 201)
}

func TestValidatingPolicies(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	c.must("POST", configMaps, configMap("same", "i"), 201)
	c.must("POST", configMaps, configMap("other", "j"), 201)
	const (
		deny   = "validationActions: [Deny], "
		never  = `validations: [{expression: "false"}]`
		broken = `validations: [{expression: "object.x == 1"}]`
		images = `paramKind: {apiVersion: v1, kind: ConfigMap}, variables: [{name: images, expression: "object.spec.containers.map(c, c.image)"}],
			validations: [{expression: "params.data.k in variables.images", messageExpression: "'use ' + params.data.k", reason: Forbidden}]`
	)
	for _, tc := range []struct {
		spec, binding string
		code          int
		text          string
	}{
		{never, deny, 422, "ValidatingAdmissionPolicy 'p' with binding 'b' denied request: failed expression: false"},
		{never, "validationActions: [Warn]", 201, "Validation failed for ValidatingAdmissionPolicy 'p'"},
		{never, deny + `matchResources: {excludeResourceRules: [{resourceNames: [a], ` + anyOperationsOn + `[pods]}]}`, 201, ""},
		{never + `, matchConditions: [{name: m, expression: "oldObject != null"}]`, deny, 201, ""},
		{broken, deny, 422, "no such key: x"},
		{broken + ", failurePolicy: Ignore", deny, 201, ""},
		{`validations: [{expression: "false", message: fixed, messageExpression: "string(object.x)"}]`, deny, 422, "request: fixed"},
		{`validations: [{expression: "namespaceObject.metadata.name == 'default' && request.dryRun && request.options.kind == 'CreateOptions'"}]`, deny, 201, ""},
		{images, deny + "paramRef: {name: same, parameterNotFoundAction: Deny}", 201, ""},
		{images, deny + "paramRef: {selector: {}, parameterNotFoundAction: Deny}", 403, "use j"},
		{images, deny + "paramRef: {name: gone, parameterNotFoundAction: Deny}", 422, "no params found"},
		{images, deny + "paramRef: {name: gone, parameterNotFoundAction: Allow}", 201, ""},
		{never + ", paramKind: {apiVersion: v1, kind: Gone}", deny, 422, "failed to find resource"},
	} {
		setPolicy(c, "validating", policyFor("pods", tc.spec), tc.binding)
		a := c.must("POST", pods+"?dryRun=All", podBody("a", ""), tc.code)
		mentions(t, a.header.Get("Warning")+string(a.body), tc.text)
	}
	setPolicy(c, "validating", policyFor("pods", never+`, auditAnnotations: [{key: k, valueExpression: "request.name"}]`), "validationActions: [Audit]")
	l := &auditLog{Decision: audit.Decision{Level: audit.Metadata}}
	followerOf(t, c, audited(l)).must("POST", pods, podBody("a", ""), 201)
	mentions(t, fmt.Sprint(l.take(t, 2)[1].Annotations), "p/k:a", `validation_failure:[{"binding":"b","expressionIndex":0`)
}

func TestMutatingPolicies(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	apply := func(text string) string {
		return `{patchType: ApplyConfiguration, applyConfiguration: {expression: "` + text + `"}},`
	}
	patch := func(text string) string { return `{patchType: JSONPatch, jsonPatch: {expression: "[` + text + `]"}},` }
	for _, tc := range []struct {
		mutations string
		code      int
		text      string
	}{
		{apply("Object{spec: Object.spec{containers: [Object.spec.containers{name: 's', image: 'j'}]}}") +
			apply("Object{metadata: Object.metadata{labels: {'n': string(size(object.spec.containers))}}}"), 201, `"labels":{"n":"2"}`},
		{apply("Object{spec: Object.spec{containers: object.spec.containers.map(c, Object.spec.containers{name: c.name, image: 'r/' + c.image})}}"), 201, `"r/i"`},
		{apply("Object{spec: Object.spec{tolerations: [Object.spec.tolerations{key: 'a'}]}}"), 422, "atomic arrays, maps or structs: .spec.tolerations"},
		{apply("Object{spec: Object.status{}}"), 422, "type mismatch"},
		{apply("Object{nothing: 1}"), 422, "not declared in schema"},
		{patch("JSONPatch{op: 'add', path: '/metadata/labels', value: {}}, JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('a/b'), value: 'c'}"), 201, `"a/b":"c"`},
		{patch("JSONPatch{op: 'test', path: '/metadata/name', value: 'x'}, JSONPatch{op: 'remove', path: '/spec'}"), 201, `"image":"i"`},
		{patch("JSONPatch{op: 'add', path: '/nothing', value: 1}"), 422, "unknown field"},
		{patch("JSONPatch{op: 'remove', path: '/spec/containers'}"), 422, "spec.containers: Required"},
	} {
		setPolicy(c, "mutating", policyFor("pods", "reinvocationPolicy: Never, mutations: ["+tc.mutations+"]"), "")
		mentions(t, string(c.must("POST", pods+"?dryRun=All", podBody("a", ""), tc.code).body), tc.text)
	}
	setPolicy(c, "mutating", policyFor("configmaps", "reinvocationPolicy: IfNeeded, mutations: ["+apply("Object{data: {'k': object.data.k + 'p'}}")+"]"), "")
	mentions(t, string(c.must("POST", configMaps, configMap("a", "1"), 201).body), `"k":"1p"`)
	addWebhook(c, "mutating", "w", rulesFor("configmaps"), responding(withPatch(`[{"op":"add","path":"/data/w","value":"1"}]`)))
	mentions(t, string(c.must("POST", configMaps, configMap("b", "1"), 201).body), `"k":"1pp"`)
}

func TestInvalidAdmissionConfigurations(t *testing.T) {
	c := newCluster(t)
	for _, tc := range [][]string{
		{"validatingwebhookconfigurations", `{metadata: {name: w}, webhooks: [{name: w, timeoutSeconds: 31, clientConfig: {url: "http://127.0.0.1"},
			matchConditions: [{name: m, expression: "params.x"}], rules: [{operations: ["*", GET], resources: ["*", pods]}]}]}`,
			"three segments", "between 1 and 30", "'https' is the only", "compilation failed", "other operations", `"GET"`, "apiGroups: Required",
			"must not specify pods", "sideEffects: Required", "admissionReviewVersions: Required"},
		{"mutatingwebhookconfigurations", `{metadata: {name: w}, webhooks: [{name: a.b.c}, {name: a.b.c, admissionReviewVersions: [v9],
			reinvocationPolicy: Often, clientConfig: {service: {path: x, port: 0}}}]}`,
			"exactly one of url or service", "Duplicate", "at least one of v1", `"Often"`, "start with a '/'", "service.port", "service name"},
		{"validatingadmissionpolicies", policyFor("pods", `variables: [{name: if, expression: variables.b}, {name: b, expression: "1"}],
			validations: [{expression: variables.b, reason: Gone}, {expression: "'a'.matches('(')"}, {expression: "`+strings.Repeat("(", 1000)+`"}]`),
			"CEL identifier", "undefined field 'b'", "must evaluate to bool but got int", `"Gone"`, "invalid matches argument", "recursion limit"},
		{"mutatingadmissionpolicies", policyFor("pods", `mutations: [{patchType: JSONPatch, applyConfiguration: {}}], paramKind: {kind: K}`),
			"jsonPatch: Required", "must not be specified", "reinvocationPolicy: Required", "paramKind.apiVersion"},
		{"validatingadmissionpolicybindings", `{metadata: {name: b}, spec: {validationActions: [Deny, Warn], paramRef: {}}}`,
			"policyName: Required", "both Deny and Warn", "one of name or selector", "parameterNotFoundAction: Required"},
		{"mutatingadmissionpolicybindings", `{metadata: {name: b}, spec: {matchResources: {resourceRules: [{operations: [DELETE]}]}}}`, `"DELETE"`},
	} {
		mentions(t, register(c, tc[0], tc[1], 422).status(t).Message, tc[2:]...)
	}
}

func TestAdmissionComesBeforeTheCheckOfTheResourceVersion(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	setPolicy(c, "mutating", policyFor("configmaps", `reinvocationPolicy: Never, mutations: [{patchType: JSONPatch,
		jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/data', value: {'k': 'v'}}]"}}]`), "")
	setPolicy(c, "validating", policyFor("configmaps", `validations: [{expression: "object.metadata.name != 'bad'"}]`), "validationActions: [Deny]")
	create := func(name, version string, code int) string {
		return string(c.must("POST", configMaps, fmt.Sprintf(`{"metadata":{"name":%q,"resourceVersion":%q}}`, name, version), code).body)
	}
	mentions(t, create("bad", "7", 422), "denied request")
	mentions(t, create("good", "7", 400), "resourceVersion should not be set")
	create("good", "0", 201)
}
