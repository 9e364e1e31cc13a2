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
