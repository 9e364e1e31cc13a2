package kinds

import (
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// ByAggregation indexes the ClusterRoles that have an aggregation rule, under the value Aggregated.
const (
	ByAggregation = "aggregation"
	Aggregated    = "true"
)

func role() *Kind {
	return &Kind{
		GVK:      rbacv1.SchemeGroupVersion.WithKind("Role"),
		Resource: "roles", Singular: "role",
		CreateOnUpdate: true,
		Namespaced:     true,
		New:            func() fsm.Value { return &rbacv1.Role{} },
		NewList:        func() runtime.Object { return &rbacv1.RoleList{} },
		ValidateName:   pathSegment,
		Validate: func(obj fsm.Value) field.ErrorList {
			return validateRules(obj.(*rbacv1.Role).Rules, true)
		},
		Columns: []metav1.TableColumnDefinition{createdAt()},
		Row:     func(obj fsm.Value, _ time.Time) []any { return []any{createdCell(obj)} },
	}
}

func clusterRole() *Kind {
	return &Kind{
		GVK:      rbacv1.SchemeGroupVersion.WithKind("ClusterRole"),
		Resource: "clusterroles", Singular: "clusterrole",
		CreateOnUpdate: true,
		New:            func() fsm.Value { return &rbacv1.ClusterRole{} },
		NewList:        func() runtime.Object { return &rbacv1.ClusterRoleList{} },
		ValidateName:   pathSegment,
		Validate: func(obj fsm.Value) field.ErrorList {
			r := obj.(*rbacv1.ClusterRole)
			return append(validateRules(r.Rules, false), validateAggregation(r.AggregationRule)...)
		},
		Indexes: map[string]fsm.IndexFunc{ByAggregation: func(obj fsm.Value) []string {
			if obj.(*rbacv1.ClusterRole).AggregationRule == nil {
				return nil
			}
			return []string{Aggregated}
		}},
		Columns: []metav1.TableColumnDefinition{createdAt()},
		Row:     func(obj fsm.Value, _ time.Time) []any { return []any{createdCell(obj)} },
	}
}

// pathSegment accepts any name that is valid as a segment of a URL path. The names of roles and bindings often contain
// colons.
func pathSegment(name string, _ bool) []string { return content.IsPathSegmentName(name) }

func validateRules(rules []rbacv1.PolicyRule, namespaced bool) field.ErrorList {
	var errs field.ErrorList
	for i := range rules {
		errs = append(errs, validateRule(&rules[i], namespaced, field.NewPath("rules").Index(i))...)
	}
	return errs
}

func validateRule(rule *rbacv1.PolicyRule, namespaced bool, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if len(rule.Verbs) == 0 {
		errs = append(errs, field.Required(path.Child("verbs"), "verbs must contain at least one value"))
	}
	urls := path.Child("nonResourceURLs")
	if len(rule.NonResourceURLs) > 0 {
		if namespaced {
			errs = append(errs, field.Invalid(urls, rule.NonResourceURLs, "namespaced rules cannot apply to non-resource URLs"))
		}
		if len(rule.APIGroups) > 0 || len(rule.Resources) > 0 || len(rule.ResourceNames) > 0 {
			errs = append(errs, field.Invalid(urls, rule.NonResourceURLs, "rules cannot apply to both regular resources and non-resource URLs"))
		}
		return errs
	}
	if len(rule.APIGroups) == 0 {
		errs = append(errs, field.Required(path.Child("apiGroups"), "resource rules must supply at least one api group"))
	}
	if len(rule.Resources) == 0 {
		errs = append(errs, field.Required(path.Child("resources"), "resource rules must supply at least one resource"))
	}
	return errs
}

func validateAggregation(rule *rbacv1.AggregationRule) field.ErrorList {
	if rule == nil {
		return nil
	}
	path := field.NewPath("aggregationRule", "clusterRoleSelectors")
	if len(rule.ClusterRoleSelectors) == 0 {
		return field.ErrorList{field.Required(path, "at least one clusterRoleSelector required if aggregationRule is non-nil")}
	}
	var errs field.ErrorList
	for i := range rule.ClusterRoleSelectors {
		selector := &rule.ClusterRoleSelectors[i]
		at := path.Index(i)
		errs = append(errs, metav1validation.ValidateLabelSelector(selector, metav1validation.LabelSelectorValidationOptions{}, at)...)
		if parsed, err := metav1.LabelSelectorAsSelector(selector); err != nil {
			errs = append(errs, field.Invalid(at, parsed, "invalid label selector."))
		}
	}
	return errs
}
