package rbac_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rbac"
)

// A small world, in which chance finds everything: "zz" is what no rule names.
var (
	verbs      = []string{"get", "list", "*"}
	groups     = []string{"", "apps", "*"}
	resources  = []string{"pods", "pods/log", "*/scale", "*"}
	names      = []string{"a", "b"}
	urls       = []string{"/a", "/a/*", "/a/b", "*"}
	namespaces = []string{"ns1", "ns2"}
	roleNames  = []string{"r1", "r2"}
	users      = []string{"ann", "bob", "system:serviceaccount:ns1:sa"}
	teams      = []string{"ann", "team"} // a group may have a user's name
)

func some(values []string) *rapid.Generator[[]string] {
	return rapid.SliceOfN(rapid.SampledFrom(values), 1, 2)
}

var rule = rapid.Custom(func(t *rapid.T) rbacv1.PolicyRule {
	r := rbacv1.PolicyRule{Verbs: some(verbs).Draw(t, "verbs")}
	if rapid.IntRange(0, 3).Draw(t, "kind") == 0 {
		r.NonResourceURLs = some(urls).Draw(t, "urls")
		return r
	}
	r.APIGroups = some(groups).Draw(t, "groups")
	r.Resources = some(resources).Draw(t, "resources")
	if rapid.Bool().Draw(t, "named") {
		r.ResourceNames = some(names).Draw(t, "names")
	}
	return r
})

var subject = rapid.Custom(func(t *rapid.T) rbacv1.Subject {
	switch rapid.IntRange(0, 2).Draw(t, "kind") {
	case 0:
		return rbacv1.Subject{Kind: "User", Name: rapid.SampledFrom(users).Draw(t, "user")}
	case 1:
		return rbacv1.Subject{Kind: "Group", Name: rapid.SampledFrom(teams).Draw(t, "group")}
	}
	return rbacv1.Subject{Kind: "ServiceAccount", Name: "sa", Namespace: rapid.SampledFrom([]string{"", "ns1", "ns2"}).Draw(t, "namespace")}
})

// requests are all that can be told apart in this world.
func requests() []auth.Attributes {
	var all []auth.Attributes
	for _, verb := range []string{"get", "list", "zz"} {
		for _, url := range []string{"/a", "/a/b", "/a/zz", "/zz"} {
			all = append(all, path(verb, url))
		}
		for _, group := range []string{"", "apps", "zz"} {
			for _, resource := range []string{"pods", "pods/log", "pods/scale", "zz", "zz/scale", "zz/zz"} {
				resource, sub, _ := strings.Cut(resource, "/")
				for _, name := range []string{"", "a", "b", "zz"} {
					all = append(all, on(verb, group, resource, sub, "", name))
				}
			}
		}
	}
	return all
}

// world is the whole policy as plain values, and the naive evaluation of it.
type world struct {
	roles    map[string][]rbacv1.PolicyRule // by namespace/name; "/name" for cluster roles
	bindings map[string]binding             // in the same way
}

type binding struct {
	ref      rbacv1.RoleRef
	subjects []rbacv1.Subject
}

func (w world) allowed(a auth.Attributes) bool {
	for key, b := range w.bindings {
		namespace, _, _ := strings.Cut(key, "/")
		if namespace != "" && namespace != a.Namespace {
			continue
		}
		if !slices.ContainsFunc(b.subjects, func(s rbacv1.Subject) bool { return is(a.User, s, namespace) }) {
			continue
		}
		role := "/" + b.ref.Name
		if b.ref.Kind == "Role" {
			role = namespace + role
		}
		if slices.ContainsFunc(w.roles[role], func(r rbacv1.PolicyRule) bool { return naive(r, a) }) {
			return true
		}
	}
	return false
}

func is(u auth.User, s rbacv1.Subject, namespace string) bool {
	switch s.Kind {
	case "User":
		return u.Name == s.Name
	case "Group":
		return u.In(s.Name)
	}
	if s.Namespace != "" {
		namespace = s.Namespace
	}
	return namespace != "" && u.Name == fmt.Sprintf("system:serviceaccount:%s:%s", namespace, s.Name)
}

func naive(r rbacv1.PolicyRule, a auth.Attributes) bool {
	has := func(list []string, value string) bool {
		return slices.Contains(list, value) || slices.Contains(list, "*")
	}
	if !has(r.Verbs, a.Verb) {
		return false
	}
	if !a.ResourceRequest {
		return has(r.NonResourceURLs, a.Path) || slices.Contains(r.NonResourceURLs, "/a/*") && strings.HasPrefix(a.Path, "/a/")
	}
	resource := a.Resource
	if a.Subresource != "" {
		resource += "/" + a.Subresource
	}
	return has(r.APIGroups, a.Group) && (len(r.ResourceNames) == 0 || slices.Contains(r.ResourceNames, a.Name)) &&
		(has(r.Resources, resource) || a.Subresource == "scale" && slices.Contains(r.Resources, "*/scale"))
}

// change puts, replaces or removes one object of the world, in the store as well.
func (w world) change(t *rapid.T, s *state) {
	namespace := rapid.SampledFrom(append([]string{""}, namespaces...)).Draw(t, "namespace")
	name := rapid.SampledFrom(roleNames).Draw(t, "name")
	meta := metav1.ObjectMeta{Namespace: namespace, Name: name}
	key := namespace + "/" + name
	stored := fsm.Key{Resource: "clusterroles." + rbacv1.GroupName, Namespace: namespace, Name: name}
	if rapid.Bool().Draw(t, "role") {
		rules := rapid.SliceOfN(rule, 0, 3).Draw(t, "rules")
		var obj fsm.Value = &rbacv1.ClusterRole{ObjectMeta: meta, Rules: rules}
		if namespace != "" {
			stored.Resource = "roles." + rbacv1.GroupName
			obj = &rbacv1.Role{ObjectMeta: meta, Rules: rules}
		}
		put(t, s, w.roles, key, rules, stored, obj)
		return
	}
	b := binding{ref: rbacv1.RoleRef{Kind: "ClusterRole", Name: rapid.SampledFrom(roleNames).Draw(t, "of")},
		subjects: rapid.SliceOfN(subject, 0, 3).Draw(t, "subjects")}
	stored.Resource = "clusterrolebindings." + rbacv1.GroupName
	var obj fsm.Value = &rbacv1.ClusterRoleBinding{ObjectMeta: meta, RoleRef: b.ref, Subjects: b.subjects}
	if namespace != "" {
		b.ref.Kind = rapid.SampledFrom([]string{"Role", "ClusterRole"}).Draw(t, "kind")
		stored.Resource = "rolebindings." + rbacv1.GroupName
		obj = &rbacv1.RoleBinding{ObjectMeta: meta, RoleRef: b.ref, Subjects: b.subjects}
	}
	put(t, s, w.bindings, key, b, stored, obj)
}

func put[V any](t *rapid.T, s *state, all map[string]V, key string, value V, stored fsm.Key, obj fsm.Value) {
	if _, there := all[key]; there && rapid.IntRange(0, 2).Draw(t, "remove") == 0 {
		delete(all, key)
		s.remove(stored)
		return
	}
	all[key] = value
	s.apply(obj)
}

// What the index finds is what looking at every binding finds, after every change.
func TestIndexAgreesWithNaiveEvaluation(t *testing.T) {
	all := requests()
	rapid.Check(t, func(rt *rapid.T) {
		s := newState(t)
		z := rbac.New(s.store.View)
		w := world{map[string][]rbacv1.PolicyRule{}, map[string]binding{}}
		for range rapid.IntRange(1, 12).Draw(rt, "changes") {
			w.change(rt, s)
		}
		who := auth.User{Name: rapid.SampledFrom(users).Draw(rt, "user"),
			Groups: rapid.SliceOfN(rapid.SampledFrom(teams), 0, 2).Draw(rt, "groups")}
		for _, namespace := range []string{"", "ns1", "ns2"} {
			for _, a := range all {
				a.User = who
				if a.ResourceRequest {
					a.Namespace = namespace
				}
				if got, reason := z.Authorize(context.Background(), a); got != w.allowed(a) {
					rt.Fatalf("%+v: %v (%s)", a, got, reason)
				}
			}
		}
	})
}

// Nothing is missing exactly when every request that is wanted is held.
func TestMissing(t *testing.T) {
	all := requests()
	rapid.Check(t, func(rt *rapid.T) {
		held := rapid.SliceOfN(rule, 0, 4).Draw(rt, "held")
		wanted := rapid.SliceOfN(rule, 0, 2).Draw(rt, "wanted")
		lacking := slices.ContainsFunc(all, func(a auth.Attributes) bool {
			allowed := func(r rbacv1.PolicyRule) bool { return naive(r, a) }
			return slices.ContainsFunc(wanted, allowed) && !slices.ContainsFunc(held, allowed)
		})
		if missing := rbac.Missing(held, wanted); (len(missing) > 0) != lacking {
			rt.Fatalf("missing: %v", missing)
		}
	})
}
