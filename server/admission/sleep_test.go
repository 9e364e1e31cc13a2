package admission_test

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

func TestSleep(t *testing.T) {
	const (
		valid    = "metadata: {annotations: {holt.dev/sleep-after: 10m}}"
		tooShort = "metadata: {annotations: {holt.dev/sleep-after: 10ms}}"
		admitted = "<nil>"
	)
	registry := kinds.Builtin()
	for _, c := range []struct{ resource, old, fields, want string }{
		{"deployments.apps", "", valid, admitted},
		{"replicasets.apps", "", valid, admitted},
		{"statefulsets.apps", "", tooShort, `"10ms" is not a duration of at least 1s`},
		{"statefulsets.apps", valid, tooShort, "is not a duration"},
		{"statefulsets.apps", tooShort, tooShort + ", spec: {replicas: 2}", admitted},
		{"daemonsets.apps", "", valid, "only a Deployment or a StatefulSet can sleep"},
		{"services", "", valid, "only a Deployment or a StatefulSet can sleep"},
		{"deployments.apps", "", "spec: {template: {" + valid + "}}", "has no effect in the pod template"},
		{"deployments.apps", "", "spec: {template: {spec: {hostNetwork: true}}}", admitted},
		{"deployments.apps", "", valid + ", spec: {template: {spec: {hostNetwork: true}}}", "use hostNetwork"},
		{"deployments.apps", "", valid + ", spec: {template: {spec: {containers: [{ports: [{hostPort: 81}]}]}}}", "its hostPort 81"},
	} {
		kind := registry.ByStore(c.resource)
		parse := func(fields string) fsm.Value {
			obj := kind.New()
			testkit.Must(t, yaml.UnmarshalStrict([]byte("{"+fields+"}"), obj))
			return obj
		}
		a := &admission.Attributes{Kind: kind, Object: parse(c.fields)}
		if c.old != "" {
			a.Old = parse(c.old)
		}
		if err := admission.Sleep(t.Context(), a); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s {%s}: got %v, want %s", c.resource, c.fields, err, c.want)
		}
	}
}

func TestAMistypedRequestToSleepGetsAWarning(t *testing.T) {
	kind := kinds.Builtin().ByStore("deployments.apps")
	for metadata, want := range map[string]string{
		"annotations: {holt.dev/sleep-after: 5m, example.com/sleep: x}": "",
		"annotations: {holt.dev/sleep: 5m}":                             "the annotation holt.dev/sleep has no effect; did you mean holt.dev/sleep-after?",
		"annotations: {holt.dev/Sleep-After: 5m}":                       "the annotation holt.dev/Sleep-After has no effect; did you mean holt.dev/sleep-after?",
		"labels: {holt.dev/sleep-after: 5m}": "the label holt.dev/sleep-after has no effect; " +
			"to let the app sleep, set the annotation holt.dev/sleep-after",
	} {
		a := &admission.Attributes{Kind: kind, Object: kind.New()}
		testkit.Must(t, yaml.UnmarshalStrict([]byte("metadata: {"+metadata+"}"), a.Object))
		testkit.Must(t, admission.Sleep(t.Context(), a))
		if got := strings.Join(a.Warnings, "\n"); got != want {
			t.Errorf("%s: the warnings are %q, want %q", metadata, got, want)
		}
	}
}
