package clusterroleaggregation_test

import (
	"slices"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/controllers/clusterroleaggregation"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func part(name, of string, resources ...string) *rbacv1.ClusterRole {
	r := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"part-of": of}}}
	for _, resource := range resources {
		r.Rules = append(r.Rules, rbacv1.PolicyRule{Verbs: []string{"get"}, APIGroups: []string{""}, Resources: []string{resource}})
	}
	return r
}

func collector(name, of string) *rbacv1.ClusterRole {
	r := part(name, of)
	r.AggregationRule = &rbacv1.AggregationRule{ClusterRoleSelectors: []metav1.LabelSelector{{MatchLabels: map[string]string{"part-of": name}}}}
	return r
}

func TestRolesCollectRules(t *testing.T) {
	c := ct.New(t)
	loop := c.Loop(clusterroleaggregation.New())
	has := func(name string, want ...string) {
		t.Helper()
		c.Settle(nil, loop)
		var got []string
		for _, r := range ct.Get[*rbacv1.ClusterRole](c, name).Rules {
			got = append(got, r.Resources...)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has rules for %v, want %v", name, got, want)
		}
	}
	c.Create(collector("edit", ""))
	c.Create(collector("view", "edit"))
	has("edit")
	c.Create(part("b", "view", "pods", "services"))
	c.Create(part("a", "view", "nodes", "pods"))
	c.Create(part("c", "edit", "secrets"))
	c.Create(part("d", "", "leases"))
	has("view", "nodes", "pods", "services")
	has("edit", "secrets", "nodes", "pods", "services") // through view
	c.Idle(loop)
	ct.Edit(c, "a", func(r *rbacv1.ClusterRole) { r.Labels = nil })
	has("view", "pods", "services")
	c.Delete(ct.Get[*rbacv1.ClusterRole](c, "b"))
	has("view")
	has("edit", "secrets")
}

// Roles that collect from each other come to have the same rules, and to an end.
func TestRolesThatCollectFromEachOther(t *testing.T) {
	c := ct.New(t)
	loop := c.Loop(clusterroleaggregation.New())
	a := collector("a", "b")
	b := collector("b", "a")
	a.Rules = part("", "", "pods").Rules
	c.Create(a, b, part("c", "a", "nodes"))
	c.Settle(nil, loop)
	c.Idle(loop)
	for _, name := range []string{"a", "b"} {
		if rules := ct.Get[*rbacv1.ClusterRole](c, name).Rules; len(rules) != 1 || rules[0].Resources[0] != "nodes" {
			t.Errorf("%s has rules %v", name, rules)
		}
	}
}
