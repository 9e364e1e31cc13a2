package diagnosis

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

// limitedVisit returns a visit by a user who may read only the namespace "team".
func limitedVisit(t *testing.T) visit {
	may := func(_ string, key fsm.Key) bool { return key.Namespace == "team" }
	return visit{Examiner: &Examiner{View: ct.New(t).Store.View(), May: may}, d: &holtapi.Diagnosis{Namespace: "team"}}
}

func TestAServiceThatTheRouteItselfRefersToIsNotHidden(t *testing.T) {
	c := &metav1.Condition{Type: "ResolvedRefs", Reason: "RefNotPermitted", Message: "The Service default/whoami is in another namespace"}
	if got := limitedVisit(t).conditionMessage(c); got != c.Message {
		t.Errorf("got %q", got)
	}
}

func TestOnlyTheRoutesOfOtherNamespacesAreUnchecked(t *testing.T) {
	o := &kinds.CustomObject{}
	o.SetNamespace("team")
	var f gatewayFields
	f.Status.Conditions = []metav1.Condition{{Type: "Accepted", Status: metav1.ConditionTrue}}
	v := limitedVisit(t)
	v.gateway(o, f)
	got := strings.Join(v.d.Unchecked, "; ")
	if !strings.Contains(got, "httproutes in other namespaces") || strings.Contains(got, "httproutes in team") {
		t.Errorf("not checked: %s", got)
	}
}

func TestARouteWithoutItsGatewayIsDown(t *testing.T) {
	for namespace, want := range map[string]string{
		"team":   "no controller has accepted it, because the namespace team has no Gateway edge",
		"hidden": "no controller has accepted it",
	} {
		o := &kinds.CustomObject{}
		o.SetNamespace(namespace)
		var f gatewayFields
		f.Spec.ParentRefs = []v1.ParentReference{{Name: "edge"}}
		v := limitedVisit(t)
		v.route(o, f)
		if got := v.d.Findings[0]; got.Cause != want || got.Harm != holtapi.LevelDown {
			t.Errorf("in %s: got %s: %s", namespace, got.Harm, got.Cause)
		}
	}
}
