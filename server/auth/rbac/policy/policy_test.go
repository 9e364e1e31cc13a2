package policy_test

import (
	"slices"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth/rbac/policy"
	"github.com/holt-project/holt/server/kinds"
)

// state is a store in which what is missing is put.
type state struct {
	t     *testing.T
	kinds *kinds.Registry
	store *fsm.Store
	index uint64
}

func newState(t *testing.T) *state {
	r := kinds.Builtin()
	return &state{t: t, kinds: r, store: fsm.New(r.Schema(), 0)}
}

func (s *state) key(obj fsm.Value) fsm.Key {
	return s.kinds.Of(obj).Key(obj.GetNamespace(), obj.GetName())
}

func (s *state) missing() []policy.Change { return policy.Missing(s.store.View(), s.key) }

func (s *state) put(verb string, obj fsm.Value) {
	s.t.Helper()
	k := s.kinds.Of(obj)
	if k.Default != nil {
		k.Default(obj)
	}
	if errs := k.Validate(obj); len(errs) > 0 {
		s.t.Errorf("%s: %v", obj.GetName(), errs)
	}
	raw, err := k.Encode(obj)
	if err != nil {
		s.t.Fatal(err)
	}
	op := fsm.Op{Verb: fsm.Create, Resource: s.key(obj).Resource, Namespace: obj.GetNamespace(), Name: obj.GetName(), Raw: raw}
	if verb == "update" {
		op.Verb = fsm.Update
	}
	data, err := fsm.Command{Ops: []fsm.Op{op}}.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	s.index++
	results, err := s.store.Apply(s.index, data)
	if err != nil || results[0].Err != nil {
		s.t.Fatal(err, results)
	}
}

// settle puts what is missing and returns the names of what was there before.
func (s *state) settle() []string {
	s.t.Helper()
	var changed []string
	for _, c := range s.missing() {
		switch {
		case c.Again:
			s.t.Errorf("%s is to be made again", c.Object.GetName())
		case c.Old == nil:
			s.put("create", c.Object)
		default:
			s.put("update", c.Object)
			changed = append(changed, c.Old.Name)
		}
	}
	return changed
}

func edit[T fsm.Value](s *state, name string, change func(T)) {
	s.t.Helper()
	var kind T
	o, ok := s.store.View().Get(s.kinds.Of(kind).Key("", name))
	if !ok {
		s.t.Fatal(name)
	}
	obj := o.Value.DeepCopyObject().(T)
	change(obj)
	s.put("update", obj)
}

func TestPolicyIsMadeOnce(t *testing.T) {
	s := newState(t)
	if changed := s.settle(); changed != nil {
		t.Error(changed)
	}
	for _, name := range []string{"cluster-admin", "admin", "edit", "view", "system:basic-user", "system:discovery", "system:node"} {
		o, ok := s.store.View().Get(fsm.Key{Resource: "clusterroles." + rbacv1.GroupName, Name: name})
		if !ok || o.Value.GetLabels()["kubernetes.io/bootstrapping"] != "rbac-defaults" {
			t.Error(name)
		}
	}
	if left := s.missing(); left != nil {
		t.Errorf("%+v", left)
	}
}

func TestPolicyIsCompleted(t *testing.T) {
	s := newState(t)
	s.settle()
	extra := rbacv1.PolicyRule{Verbs: []string{"get"}, APIGroups: []string{"x"}, Resources: []string{"y"}}
	edit(s, "system:basic-user", func(r *rbacv1.ClusterRole) { r.Rules = []rbacv1.PolicyRule{extra} })
	edit(s, "view", func(r *rbacv1.ClusterRole) {
		r.AggregationRule = nil
		r.Labels = map[string]string{"mine": "1"}
	})
	edit(s, "system:discovery", func(b *rbacv1.ClusterRoleBinding) { b.Subjects = nil })
	edit(s, "system:monitoring", func(r *rbacv1.ClusterRole) {
		r.Rules = nil
		r.Annotations = map[string]string{rbacv1.AutoUpdateAnnotationKey: "false"}
	})
	edit(s, "cluster-admin", func(r *rbacv1.ClusterRole) {
		r.AggregationRule = &rbacv1.AggregationRule{ClusterRoleSelectors: []metav1.LabelSelector{{}}}
	})
	changed := s.settle()
	slices.Sort(changed)
	if want := []string{"cluster-admin", "system:basic-user", "system:discovery", "view"}; !slices.Equal(changed, want) {
		t.Errorf("%v, want %v", changed, want)
	}
	edit(s, "system:basic-user", func(r *rbacv1.ClusterRole) {
		if len(r.Rules) != 4 || r.Rules[0].Resources[0] != "y" {
			t.Errorf("%+v", r.Rules)
		}
	})
	edit(s, "view", func(r *rbacv1.ClusterRole) {
		if r.AggregationRule == nil || r.Labels["mine"] != "1" || len(r.Labels) != 3 {
			t.Errorf("%+v", r)
		}
	})
	if left := s.missing(); left != nil {
		t.Errorf("%+v", left)
	}
}

func TestBindingOfAnotherRoleIsMadeAgain(t *testing.T) {
	s := newState(t)
	s.settle()
	edit(s, "system:discovery", func(b *rbacv1.ClusterRoleBinding) { b.RoleRef.Name = "cluster-admin" })
	left := s.missing()
	if len(left) != 1 || !left[0].Again || left[0].Object.(*rbacv1.ClusterRoleBinding).RoleRef.Name != "system:discovery" {
		t.Errorf("%+v", left)
	}
}
