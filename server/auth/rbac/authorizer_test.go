package rbac_test

import (
	"context"
	"fmt"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rbac"
	"github.com/holt-project/holt/server/kinds"
)

// state is a store that tests put objects into.
type state struct {
	t     testing.TB
	kinds *kinds.Registry
	store *fsm.Store
	index uint64
}

func newState(t testing.TB) *state {
	r := kinds.Builtin()
	return &state{t: t, kinds: r, store: fsm.New(r.Schema(), 0)}
}

// apply writes objects: those that exist are replaced.
func (s *state) apply(objs ...fsm.Value) {
	s.t.Helper()
	var ops []fsm.Op
	for _, obj := range objs {
		k := s.kinds.Of(obj)
		if k.Default != nil {
			k.Default(obj)
		}
		raw, err := k.Encode(obj)
		if err != nil {
			s.t.Fatal(err)
		}
		key := k.Key(obj.GetNamespace(), obj.GetName())
		op := fsm.Op{Verb: fsm.Create, Resource: key.Resource, Namespace: key.Namespace, Name: key.Name, Raw: raw}
		if _, exists := s.store.View().Get(key); exists {
			op.Verb = fsm.Update
		}
		ops = append(ops, op)
	}
	s.propose(ops)
}

func (s *state) remove(keys ...fsm.Key) {
	s.t.Helper()
	var ops []fsm.Op
	for _, k := range keys {
		ops = append(ops, fsm.Op{Verb: fsm.Delete, Resource: k.Resource, Namespace: k.Namespace, Name: k.Name})
	}
	s.propose(ops)
}

func (s *state) propose(ops []fsm.Op) {
	s.t.Helper()
	data, err := fsm.Command{Ops: ops}.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	s.index++
	results, err := s.store.Apply(s.index, data)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, r := range results {
		if r.Err != nil {
			s.t.Fatal(r.Err)
		}
	}
}

// manifests parses objects of the kinds of the group.
func manifests(t testing.TB, texts ...string) []fsm.Value {
	t.Helper()
	var objs []fsm.Value
	for _, text := range texts {
		var kind struct{ Kind string }
		if err := yaml.Unmarshal([]byte(text), &kind); err != nil {
			t.Fatal(err)
		}
		k := kinds.Builtin().ByKind(rbacv1.SchemeGroupVersion.WithKind(kind.Kind))
		if k == nil {
			t.Fatalf("no kind %q", kind.Kind)
		}
		obj := k.New()
		if err := yaml.UnmarshalStrict([]byte(text), obj); err != nil {
			t.Fatal(err)
		}
		objs = append(objs, obj)
	}
	return objs
}

// policy is what most tests are about: roles, and who has them.
var policy = []string{
	`{kind: ClusterRole, metadata: {name: reader}, rules: [{apiGroups: [""], resources: [pods, pods/log], verbs: [get, list]}]}`,
	`{kind: ClusterRole, metadata: {name: scaler}, rules: [{apiGroups: [apps], resources: ["*/scale"], verbs: [update]}, {apiGroups: ["*"], resources: [deployments], verbs: ["*"], resourceNames: [web]}]}`,
	`{kind: ClusterRole, metadata: {name: paths}, rules: [{nonResourceURLs: [/metrics, "/logs/*"], verbs: [get]}]}`,
	`{kind: ClusterRole, metadata: {name: everything}, rules: [{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}, {nonResourceURLs: ["*"], verbs: ["*"]}]}`,
	`{kind: Role, metadata: {name: secrets, namespace: a}, rules: [{apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [s]}]}`,
	`{kind: ClusterRoleBinding, metadata: {name: readers}, roleRef: {kind: ClusterRole, name: reader}, subjects: [{kind: Group, name: readers}, {kind: User, name: rita}]}`,
	`{kind: ClusterRoleBinding, metadata: {name: roots}, roleRef: {kind: ClusterRole, name: everything}, subjects: [{kind: Group, name: roots}]}`,
	`{kind: ClusterRoleBinding, metadata: {name: paths}, roleRef: {kind: ClusterRole, name: paths}, subjects: [{kind: ServiceAccount, name: prom, namespace: a}]}`,
	`{kind: RoleBinding, metadata: {name: readers, namespace: a}, roleRef: {kind: ClusterRole, name: reader}, subjects: [{kind: User, name: bob}]}`,
	`{kind: RoleBinding, metadata: {name: secrets, namespace: a}, roleRef: {kind: Role, name: secrets}, subjects: [{kind: ServiceAccount, name: app}, {kind: ServiceAccount, name: app, namespace: b}]}`,
	`{kind: RoleBinding, metadata: {name: scalers, namespace: b}, roleRef: {kind: ClusterRole, name: scaler}, subjects: [{kind: User, name: bob}]}`,
	`{kind: RoleBinding, metadata: {name: dangling, namespace: b}, roleRef: {kind: Role, name: gone}, subjects: [{kind: User, name: bob}]}`,
	`{kind: RoleBinding, metadata: {name: foreign, namespace: b}, roleRef: {kind: Role, name: secrets}, subjects: [{kind: User, name: eve}]}`,
}

func on(verb, group, resource, sub, namespace, name string) auth.Attributes {
	return auth.Attributes{Verb: verb, Group: group, Version: "v1", Resource: resource, Subresource: sub, Namespace: namespace, Name: name, ResourceRequest: true}
}

func path(verb, path string) auth.Attributes { return auth.Attributes{Verb: verb, Path: path} }

func TestAuthorize(t *testing.T) {
	s := newState(t)
	s.apply(manifests(t, policy...)...)
	z := rbac.New(s.store.View)
	bob := auth.User{Name: "bob"}
	rita := auth.User{Name: "rita"}
	eve := auth.User{Name: "eve"}
	member := auth.User{Name: "x", Groups: []string{"others", "readers"}}
	root := auth.User{Name: "x", Groups: []string{"roots"}}
	app := auth.User{Name: "system:serviceaccount:a:app"}
	other := auth.User{Name: "system:serviceaccount:b:app"}
	prom := auth.User{Name: "system:serviceaccount:a:prom"}
	for _, c := range []struct {
		who  auth.User
		what auth.Attributes
		want bool
	}{
		{rita, on("get", "", "pods", "", "a", "p"), true},
		{rita, on("list", "", "pods", "", "", ""), true},
		{rita, on("get", "", "pods", "log", "a", "p"), true},
		{rita, on("get", "", "pods", "exec", "a", "p"), false},
		{rita, on("watch", "", "pods", "", "a", ""), false},
		{rita, on("get", "apps", "pods", "", "a", "p"), false},
		{rita, on("get", "", "secrets", "", "a", "s"), false},
		{rita, path("get", "/metrics"), false},
		{member, on("get", "", "pods", "", "b", "p"), true},
		{auth.User{Name: "readers"}, on("get", "", "pods", "", "b", "p"), false},
		{auth.User{Name: "x", Groups: []string{"rita"}}, on("get", "", "pods", "", "b", "p"), false},

		{bob, on("get", "", "pods", "", "a", "p"), true},
		{bob, on("get", "", "pods", "", "b", "p"), false},
		{bob, on("list", "", "pods", "", "", ""), false},
		{bob, on("update", "apps", "statefulsets", "scale", "b", "x"), true},
		{bob, on("update", "apps", "statefulsets", "", "b", "x"), false},
		{bob, on("update", "apps", "statefulsets", "status", "b", "x"), false},
		{bob, on("delete", "apps", "deployments", "", "b", "web"), true},
		{bob, on("delete", "extensions", "deployments", "", "b", "web"), true},
		{bob, on("delete", "apps", "deployments", "", "b", "db"), false},
		{bob, on("list", "apps", "deployments", "", "b", ""), false},
		{eve, on("get", "", "secrets", "", "b", "s"), false}, // the role is another namespace's

		{app, on("get", "", "secrets", "", "a", "s"), true},
		{other, on("get", "", "secrets", "", "a", "s"), true},
		{app, on("get", "", "secrets", "", "a", "t"), false},
		{app, on("get", "", "secrets", "", "b", "s"), false},
		{auth.User{Name: "app"}, on("get", "", "secrets", "", "a", "s"), false},

		{prom, path("get", "/metrics"), true},
		{prom, path("get", "/metrics/slis"), false},
		{prom, path("get", "/logs/a/b"), true},
		{prom, path("get", "/logs"), false},
		{prom, path("post", "/metrics"), false},

		{root, on("delete", "x", "y", "z", "a", "b"), true},
		{root, on("impersonate", "", "users", "", "", "rita"), true},
		{root, path("delete", "/anything"), true},
	} {
		c.what.User = c.who
		if got, reason := z.Authorize(context.Background(), c.what); got != c.want {
			t.Errorf("%+v: %v (%s)", c.what, got, reason)
		}
	}
}

func TestReasons(t *testing.T) {
	s := newState(t)
	s.apply(manifests(t, policy...)...)
	z := rbac.New(s.store.View)
	for _, c := range []struct {
		user, namespace, want string
	}{
		{"rita", "a", `RBAC: allowed by ClusterRoleBinding "readers" of ClusterRole "reader" to User "rita"`},
		{"bob", "a", `RBAC: allowed by RoleBinding "readers/a" of ClusterRole "reader" to User "bob"`},
		{"bob", "b", `RBAC: role.rbac.authorization.k8s.io "gone" not found`},
		{"eve", "a", ""},
	} {
		a := on("get", "", "pods", "", c.namespace, "p")
		a.User.Name = c.user
		if _, got := z.Authorize(context.Background(), a); got != c.want {
			t.Errorf("%s: %s", c.user, got)
		}
	}
	a := on("get", "", "secrets", "", "a", "s")
	a.User.Name = "system:serviceaccount:a:app"
	if _, got := z.Authorize(context.Background(), a); got != `RBAC: allowed by RoleBinding "secrets/a" of Role "secrets" to ServiceAccount "app/a"` {
		t.Error(got)
	}
}

// A decision follows every change at once: of the role, of the binding, of whom it means.
func TestDecisionsFollowTheState(t *testing.T) {
	s := newState(t)
	z := rbac.New(s.store.View)
	a := on("get", "", "pods", "", "a", "p")
	a.User.Name = "bob"
	expect := func(want bool) {
		t.Helper()
		if got, reason := z.Authorize(context.Background(), a); got != want {
			t.Errorf("%v (%s)", got, reason)
		}
	}
	const (
		role    = `{kind: Role, metadata: {name: r, namespace: a}, rules: [{apiGroups: [""], resources: [pods], verbs: [%s]}]}`
		binding = `{kind: RoleBinding, metadata: {name: r, namespace: a}, roleRef: {kind: Role, name: r}, subjects: [{kind: User, name: %s}]}`
	)
	put := func(manifest, value string) { s.apply(manifests(t, fmt.Sprintf(manifest, value))...) }
	put(binding, "bob")
	expect(false)
	put(role, "list")
	expect(false)
	put(role, "get")
	expect(true)
	put(binding, "rita")
	expect(false)
	put(binding, "bob")
	expect(true)
	s.remove(fsm.Key{Resource: "roles." + rbacv1.GroupName, Namespace: "a", Name: "r"})
	expect(false)
	put(role, "get")
	s.remove(fsm.Key{Resource: "rolebindings." + rbacv1.GroupName, Namespace: "a", Name: "r"})
	expect(false)
}

func TestRulesFor(t *testing.T) {
	s := newState(t)
	s.apply(manifests(t, policy...)...)
	z := rbac.New(s.store.View)
	for namespace, want := range map[string]int{"": 0, "a": 1, "b": 2, "c": 0} {
		rules, err := z.RulesFor(auth.User{Name: "bob"}, namespace)
		if len(rules) != want || (err != nil) != (namespace == "b") {
			t.Errorf("%q: %v %v", namespace, rules, err)
		}
	}
	if rules, err := z.RulesFor(auth.User{Name: "x", Groups: []string{"readers"}}, ""); len(rules) != 1 || err != nil {
		t.Error(rules, err)
	}
}
