package rights_test

import (
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/console/consoletest"
)

func TestMay(t *testing.T) {
	c := consoletest.New(t)
	c.Grant()
	c.Put(c.Object("roles."+rbacv1.GroupName, "default/tenant", `rules: [{apiGroups: [""], verbs: [get], resources: [pods/log], resourceNames: [a]},
		{apiGroups: [example.com], verbs: [list], resources: [widgets]}]`))
	may := rights.Of(t.Context(), c.Authz, consoletest.Tenant)
	get := func(resource, name string) bool {
		return may("get", fsm.Key{Resource: resource, Namespace: "default", Name: name})
	}
	const widgets = "custom:widgets.example.com"
	consoletest.Equal(t, "subresource", []bool{get("pods/log", "a"), get("pods/log", "b"), get("pods", "a")}, []bool{true, false, false})
	consoletest.Equal(t, "custom resource", []bool{may.List(widgets, "default"), get(widgets, ""), may.List(widgets, ""), may.List("widgets", "default")},
		[]bool{true, false, false, false})

	c.Grant("services")
	if !may.List(widgets, "default") || rights.Of(t.Context(), c.Authz, consoletest.Tenant).List(widgets, "default") {
		t.Error("a May must keep its answers, and a new May must ask again")
	}
}
