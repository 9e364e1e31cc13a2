package clusterroleaggregation

import (
	"slices"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const resource = "clusterroles." + rbacv1.GroupName

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name:    "clusterrole-aggregation-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{resource: aggregatedRoles},
		Plan:    plan,
	}
}

// aggregatedRoles returns all ClusterRoles that have an aggregation rule, because any of them may select the changed role
// by its old or its new labels.
func aggregatedRoles(v fsm.View, _ *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for o := range v.ByIndex(resource, kinds.ByAggregation, kinds.Aggregated) {
		keys = append(keys, o.Key)
	}
	return keys
}

func plan(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	role := stored.Value.(*rbacv1.ClusterRole)
	if role.AggregationRule == nil || role.DeletionTimestamp != nil {
		return p
	}
	rules := collect(v, role)
	if equality.Semantic.DeepEqual(rules, role.Rules) {
		return p
	}
	next := role.DeepCopy()
	next.Rules = rules
	p.Update(resource, next)
	return p
}

// collect returns the rules of the selected roles without duplicates, ordered by selector and then by role name. If a
// selected role is itself aggregated, collect follows its selectors instead of using its stored rules. Otherwise, two
// roles that select each other would pass stale rules back and forth forever.
func collect(v fsm.View, role *rbacv1.ClusterRole) []rbacv1.PolicyRule {
	var rules []rbacv1.PolicyRule
	for _, r := range selectedRules(v, role, map[string]bool{role.Name: true}) {
		if !slices.ContainsFunc(rules, func(have rbacv1.PolicyRule) bool { return equality.Semantic.DeepEqual(have, r) }) {
			rules = append(rules, *r.DeepCopy())
		}
	}
	return rules
}

// selectedRules returns the rules of all the roles that role selects, directly or through other aggregated roles. seen
// holds the names of the aggregated roles that have already been visited.
func selectedRules(v fsm.View, role *rbacv1.ClusterRole, seen map[string]bool) []rbacv1.PolicyRule {
	var rules []rbacv1.PolicyRule
	for i := range role.AggregationRule.ClusterRoleSelectors {
		selector, err := metav1.LabelSelectorAsSelector(&role.AggregationRule.ClusterRoleSelectors[i])
		if err != nil { // validation rejects invalid selectors
			continue
		}
		for o := range v.List(resource, "") {
			other := o.Value.(*rbacv1.ClusterRole)
			switch {
			case seen[other.Name] || !selector.Matches(labels.Set(other.Labels)):
				continue
			case other.AggregationRule == nil:
				rules = append(rules, other.Rules...)
			default:
				seen[other.Name] = true
				rules = append(rules, selectedRules(v, other, seen)...)
			}
		}
	}
	return rules
}
