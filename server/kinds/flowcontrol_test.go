package kinds_test

import (
	"testing"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

func TestFlowSchemas(t *testing.T) {
	const name = "flowschemas.flowcontrol.apiserver.k8s.io"
	schema := func(rule string) string {
		return `{metadata: {name: a}, spec: {priorityLevelConfiguration: {name: b}, rules: [{` + rule + `}]}}`
	}
	const all = `resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"]}]`
	judge(t, []judged{
		{"schema", name, schema(`subjects: [{kind: Group, group: {name: g}}, {kind: ServiceAccount, serviceAccount: {name: "*", namespace: a}}], ` + all), nil},
		{"empty", name, `{spec: {matchingPrecedence: -1, distinguisherMethod: {type: ByIP}, rules: [{}]}}`,
			[]string{"spec.matchingPrecedence: Invalid value: -1: must be a positive value",
				`spec.distinguisherMethod.type: Unsupported value: "ByIP": supported values: "ByNamespace", "ByUser"`,
				"spec.priorityLevelConfiguration.name: Required value: must reference a priority level",
				"spec.rules[0].subjects: Required value: subjects must contain at least one value",
				"spec.rules[0]: Required value: at least one of resourceRules and nonResourceRules has to be non-empty"}},
		{"precedence", name, `{spec: {matchingPrecedence: 1, priorityLevelConfiguration: {name: A}}}`,
			[]string{"spec.matchingPrecedence: Invalid value: 1: only the schema named 'exempt' may have matchingPrecedence 1",
				`spec.priorityLevelConfiguration.name: Invalid value: "A": ` + notSubdomain}},
		{"late", name, `{spec: {matchingPrecedence: 10001, priorityLevelConfiguration: {name: a}}}`,
			[]string{"spec.matchingPrecedence: Invalid value: 10001: must not be greater than 10000"}},
		{"subjects", name, schema(`subjects: [{kind: Robot}, {kind: User, group: {name: a}}, {kind: User, user: {}}, {kind: ServiceAccount, serviceAccount: {name: A_}}], ` + all),
			[]string{`spec.rules[0].subjects[0].kind: Unsupported value: "Robot": supported values: "Group", "ServiceAccount", "User"`,
				"spec.rules[0].subjects[1].user: Required value: user is required when subject kind is 'User'",
				"spec.rules[0].subjects[1].group: Forbidden: group is forbidden when subject kind is not 'Group'",
				"spec.rules[0].subjects[2].user.name: Required value",
				`spec.rules[0].subjects[3].serviceAccount.name: Invalid value: "A_": ` + notSubdomain,
				"spec.rules[0].subjects[3].serviceAccount.namespace: Required value: must specify namespace for service account"}},
		{"rules", name, schema(`subjects: [{kind: User, user: {name: a}}], resourceRules: [{verbs: [fly], namespaces: ["_"]}, {verbs: ["*", get], apiGroups: ["*", a], resources: ["*", b], namespaces: ["*", c]}], nonResourceRules: [{nonResourceURLs: [a, /a b, //, /*/a, "", /a/*, /]}]`),
			[]string{`spec.rules[0].resourceRules[0].verbs: Unsupported value: ["fly"]: supported values: "create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch"`,
				"spec.rules[0].resourceRules[0].apiGroups: Required value: resource rules must supply at least one api group",
				"spec.rules[0].resourceRules[0].resources: Required value: resource rules must supply at least one resource",
				`spec.rules[0].resourceRules[0].namespaces[0]: Invalid value: "_": each member of this list must be '*' or a DNS-1123 label; a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')`,
				`spec.rules[0].resourceRules[1].verbs: Invalid value: ["*","get"]: if '*' is present, must not specify other verbs`,
				`spec.rules[0].resourceRules[1].apiGroups: Invalid value: ["*","a"]: if '*' is present, must not specify other api groups`,
				`spec.rules[0].resourceRules[1].resources: Invalid value: ["*","b"]: if '*' is present, must not specify other resources`,
				`spec.rules[0].resourceRules[1].namespaces: Invalid value: ["*","c"]: if '*' is present, must not specify other namespaces`,
				"spec.rules[0].nonResourceRules[0].verbs: Required value: verbs must contain at least one value",
				`spec.rules[0].nonResourceRules[0].nonResourceURLs[0]: Invalid value: "a": must start with slash`,
				`spec.rules[0].nonResourceRules[0].nonResourceURLs[1]: Invalid value: "/a b": must not contain white-space`,
				`spec.rules[0].nonResourceRules[0].nonResourceURLs[2]: Invalid value: "//": must not contain double slash`,
				`spec.rules[0].nonResourceRules[0].nonResourceURLs[3]: Invalid value: "/*/a": wildcard can only do suffix matching`,
				`spec.rules[0].nonResourceRules[0].nonResourceURLs[4]: Invalid value: "": must not be empty`}},
	})
	show(t, []shown{
		{"schema", name, `{spec: {matchingPrecedence: 5, priorityLevelConfiguration: {name: b}, distinguisherMethod: {type: ByUser}}, status: {conditions: [{type: Dangling, status: "False"}]}}`,
			[]any{"b", int64(5), "ByUser", "<unknown>", "False"}},
		{"new schema", name, `{}`, []any{"", int64(0), "<none>", "<unknown>", "?"}},
	})
	k := find(t, name)
	var got []string
	for _, err := range k.Subresources["status"].Update(k.New(), &flowcontrolv1.FlowSchema{Status: flowcontrolv1.FlowSchemaStatus{
		Conditions: []flowcontrolv1.FlowSchemaCondition{{Type: "A"}, {Type: "A"}, {}}}}) {
		got = append(got, err.Error())
	}
	sameProblems(t, got, `status.conditions[1].type: Duplicate value: "A"`, "status.conditions[2].type: Required value")
}

func TestPriorityLevels(t *testing.T) {
	const name = "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io"
	level := func(fields string) string {
		return `{metadata: {name: a}, spec: {type: Limited, limited: {` + fields + `}}}`
	}
	judge(t, []judged{
		{"level", name, level(`limitResponse: {type: Queue, queuing: {}}`), nil},
		{"exempt", name, `{metadata: {name: exempt}, spec: {type: Exempt, exempt: {nominalConcurrencyShares: 9}}}`, nil},
		{"empty", name, `{}`, []string{"spec.type: Required value"}},
		{"odd", name, `{spec: {type: Any}}`, []string{`spec.type: Unsupported value: "Any": supported values: "Exempt", "Limited"`}},
		{"another exempt", name, `{spec: {type: Exempt, limited: {}, exempt: {lendablePercent: 101, nominalConcurrencyShares: -1}}}`,
			[]string{"spec.type: Invalid value: \"Exempt\": must be 'Exempt' if and only if `name` is 'exempt'",
				"spec.limited: Forbidden: must be nil if the type is not Limited",
				"spec.exempt.nominalConcurrencyShares: Invalid value: -1: must be a non-negative integer",
				"spec.exempt.lendablePercent: Invalid value: 101: must be between 0 and 100, inclusive"}},
		{"limited", name, `{spec: {type: Limited, exempt: {}}}`,
			[]string{"spec.exempt: Forbidden: must be nil if the type is Limited", "spec.limited: Required value: must not be empty when type is Limited"}},
		{"response", name, level(`borrowingLimitPercent: -1, limitResponse: {type: Queue}`),
			[]string{"spec.limited.borrowingLimitPercent: Invalid value: -1: if specified, must be a non-negative integer",
				"spec.limited.limitResponse.queuing: Required value: must not be empty if limited.limitResponse.type is Limited"}},
		{"rejects", name, level(`limitResponse: {type: Reject, queuing: {}}`),
			[]string{"spec.limited.limitResponse.queuing: Forbidden: must be nil if limited.limitResponse.type is not Limited"}},
		{"no response", name, level(``), []string{"spec.limited.limitResponse.type: Required value"}},
		{"odd response", name, level(`limitResponse: {type: Wait}`),
			[]string{`spec.limited.limitResponse.type: Unsupported value: "Wait": supported values: "Queue", "Reject"`}},
		{"queues", name, level(`limitResponse: {type: Queue, queuing: {queues: -1, handSize: -1, queueLengthLimit: -1}}`),
			[]string{"spec.limited.limitResponse.queuing.queueLengthLimit: Invalid value: -1: must be positive",
				"spec.limited.limitResponse.queuing.queues: Invalid value: -1: must be positive",
				"spec.limited.limitResponse.queuing.handSize: Invalid value: -1: must be positive"}},
		{"hand", name, level(`limitResponse: {type: Queue, queuing: {queues: 4, handSize: 5}}`),
			[]string{"spec.limited.limitResponse.queuing.handSize: Invalid value: 5: should not be greater than queues (4)"}},
		{"entropy", name, level(`limitResponse: {type: Queue, queuing: {queues: 1024, handSize: 7}}`),
			[]string{"spec.limited.limitResponse.queuing.handSize: Invalid value: 7: required entropy bits of deckSize 1024 and handSize 7 should not be greater than 60"}},
		{"fixed", name, `{metadata: {name: catch-all}, spec: {type: Limited, limited: {nominalConcurrencyShares: 6, limitResponse: {type: Reject}}}}`,
			[]string{`spec: Invalid value: {"type":"Limited","limited":{"nominalConcurrencyShares":6,"limitResponse":{"type":"Reject"},"lendablePercent":0}}: spec of 'catch-all' must equal the fixed value`}},
	})
	show(t, []shown{
		{"level", name, level(`nominalConcurrencyShares: 3, limitResponse: {queuing: {queues: 1, handSize: 2, queueLengthLimit: 4}}`),
			[]any{"Limited", int64(3), int64(1), int64(2), int64(4), "<unknown>"}},
		{"exempt", name, `{spec: {type: Exempt}}`, []any{"Exempt", "<none>", "<none>", "<none>", "<none>", "<unknown>"}},
	})
}

// What every cluster begins with is complete and valid, so that a client can write it back, and defaults change nothing.
func TestInitialObjectsAreValid(t *testing.T) {
	registry := kinds.Builtin()
	names := map[string]bool{}
	for _, obj := range kinds.Initial() {
		k := registry.Of(obj)
		if k == nil {
			t.Fatalf("%T is of no kind", obj)
		}
		key := k.Resource + "/" + obj.GetName()
		if names[key] {
			t.Errorf("%s is there twice", key)
		}
		names[key] = true
		applyDefaults(k, obj)
		sameProblems(t, append(problems(k, obj), newProblems(k, obj)...))
		if k.ValidateUpdate != nil && len(k.ValidateUpdate(obj, obj.DeepCopyObject().(fsm.Value))) > 0 {
			t.Errorf("%s cannot be written back", key)
		}
	}
	for _, key := range []string{"priorityclasses/system-node-critical", "priorityclasses/system-cluster-critical",
		"flowschemas/exempt", "flowschemas/catch-all", "flowschemas/probes", "prioritylevelconfigurations/exempt",
		"prioritylevelconfigurations/catch-all", "prioritylevelconfigurations/workload-low"} {
		if !names[key] {
			t.Errorf("no %s", key)
		}
	}
}
