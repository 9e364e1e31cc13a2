package diagnosis

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

// limitedVisit returns a visit by a user who may read only the namespace "team".
func limitedVisit(t *testing.T) visit {
	may := func(_ string, key fsm.Key) bool { return key.Namespace == "team" }
	return visit{Examiner: &Examiner{View: ct.New(t).Store.View(), May: may}, d: &whyapi.Diagnosis{Namespace: "team"}}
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
