package policy

import (
	"maps"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	rules "github.com/holt-project/holt/server/auth/rbac"
)

// Change is what one object of the default policy needs.
type Change struct {
	// Object is the object to store: a new object, or a changed copy of Old.
	Object fsm.Value
	// Old is the stored object; nil if there is none.
	Old *fsm.Object
	// Again means that Old must be deleted and Object created in its place, because they differ in an immutable field.
	Again bool
}

// Missing returns what the default policy lacks in a state. key says where an object is stored.
func Missing(v fsm.View, key func(fsm.Value) fsm.Key) []Change {
	var changes []Change
	for _, want := range Objects() {
		old, ok := v.Get(key(want))
		if !ok {
			changes = append(changes, Change{Object: want})
			continue
		}
		if old.Value.GetAnnotations()[rbacv1.AutoUpdateAnnotationKey] == "false" {
			continue
		}
		if bindsOtherRole(old.Value, want) {
			changes = append(changes, Change{Object: want, Old: old, Again: true})
			continue
		}
		next := old.Value.DeepCopyObject().(fsm.Value)
		complete(next, want)
		if !equality.Semantic.DeepEqual(next, old.Value) {
			changes = append(changes, Change{Object: next, Old: old})
		}
	}
	return changes
}

// bindsOtherRole reports whether have is a ClusterRoleBinding that refers to a different role than want.
func bindsOtherRole(have, want fsm.Value) bool {
	b, ok := have.(*rbacv1.ClusterRoleBinding)
	return ok && b.RoleRef != want.(*rbacv1.ClusterRoleBinding).RoleRef
}

// complete adds the labels, annotations, rules and subjects of want that have is missing.
func complete(have, want fsm.Value) {
	have.SetLabels(union(want.GetLabels(), have.GetLabels()))
	have.SetAnnotations(union(want.GetAnnotations(), have.GetAnnotations()))
	switch have := have.(type) {
	case *rbacv1.Role:
		have.Rules = append(have.Rules, rules.Missing(have.Rules, want.(*rbacv1.Role).Rules)...)
	case *rbacv1.ClusterRole:
		want := want.(*rbacv1.ClusterRole)
		have.Rules = append(have.Rules, rules.Missing(have.Rules, want.Rules)...)
		have.AggregationRule = aggregation(have.AggregationRule, want.AggregationRule)
	case *rbacv1.ClusterRoleBinding:
		for _, s := range want.(*rbacv1.ClusterRoleBinding).Subjects {
			if !slices.Contains(have.Subjects, s) {
				have.Subjects = append(have.Subjects, s)
			}
		}
	}
}

// aggregation adds the selectors of want to have. If want is nil, the role must not be aggregated, so it returns nil.
func aggregation(have, want *rbacv1.AggregationRule) *rbacv1.AggregationRule {
	if want == nil || have == nil {
		return want
	}
	for _, s := range want.ClusterRoleSelectors {
		same := func(other metav1.LabelSelector) bool { return equality.Semantic.DeepEqual(s, other) }
		if !slices.ContainsFunc(have.ClusterRoleSelectors, same) {
			have.ClusterRoleSelectors = append(have.ClusterRoleSelectors, s)
		}
	}
	return have
}

// union merges two maps. If a key is in both, b's value wins.
func union(a, b map[string]string) map[string]string {
	all := maps.Clone(a)
	if all == nil {
		return b
	}
	maps.Copy(all, b)
	return all
}
