package review

import (
	"context"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/server/auth"
)

// decide asks the authorizer. Exactly one of resource and path is set.
func (d *Handler) decide(ctx context.Context, u auth.User, resource *authorizationv1.ResourceAttributes,
	path *authorizationv1.NonResourceAttributes) authorizationv1.SubjectAccessReviewStatus {
	a := auth.Attributes{User: u}
	var problems []string
	if resource != nil {
		a.ResourceRequest = true
		a.Verb = resource.Verb
		a.Namespace = resource.Namespace
		a.Name = resource.Name
		a.Group = resource.Group
		a.Version = resource.Version
		a.Resource = resource.Resource
		a.Subresource = resource.Subresource
		if a.Version == "" {
			a.Version = "*"
		}
		a.Fields, problems = selected(resource)
	} else {
		a.Verb = path.Verb
		a.Path = path.Path
	}
	allowed, reason := d.authz.Authorize(ctx, a)
	return authorizationv1.SubjectAccessReviewStatus{Allowed: allowed, Reason: reason, EvaluationError: strings.Join(problems, "; ")}
}

func userOf(spec *authorizationv1.SubjectAccessReviewSpec) auth.User {
	u := auth.User{Name: spec.User, UID: spec.UID, Groups: spec.Groups}
	for k, values := range spec.Extra {
		if u.Extra == nil {
			u.Extra = map[string][]string{}
		}
		u.Extra[k] = values
	}
	return u
}

// selected returns the review's field selector as text, and reports the parts of the selectors that were ignored. Ignoring
// a part is safe, because it only widens the request that is checked.
func selected(a *authorizationv1.ResourceAttributes) (selector string, problems []string) {
	if f := a.FieldSelector; f != nil {
		kept, all := fieldSelector(f)
		selector = kept.String()
		problems = append(problems, ignored("fieldSelector", all, len(kept.Requirements()) > 0)...)
	}
	if l := a.LabelSelector; l != nil {
		some, all := labelSelector(l)
		problems = append(problems, ignored("labelSelector", all, some)...)
	}
	return selector, problems
}

func ignored(name string, all, some bool) []string {
	switch {
	case all:
		return nil
	case some:
		return []string{"spec.resourceAttributes." + name + " partially ignored due to parse error"}
	}
	return []string{"spec.resourceAttributes." + name + " ignored due to parse error"}
}

// fieldSelector returns the part of f that could be parsed, and whether that is all of it.
func fieldSelector(f *authorizationv1.FieldSelectorAttributes) (kept fields.Selector, all bool) {
	if f.RawSelector != "" {
		s, err := fields.ParseSelector(f.RawSelector)
		if err != nil {
			return fields.Everything(), false
		}
		return s, true
	}
	var terms []fields.Selector
	for _, r := range f.Requirements {
		switch {
		case len(r.Values) != 1:
		case r.Operator == metav1.FieldSelectorOpIn:
			terms = append(terms, fields.OneTermEqualSelector(r.Key, r.Values[0]))
		case r.Operator == metav1.FieldSelectorOpNotIn:
			terms = append(terms, fields.OneTermNotEqualSelector(r.Key, r.Values[0]))
		}
	}
	return fields.AndSelectors(terms...), len(terms) == len(f.Requirements)
}

// labelSelector reports whether some of l, and whether all of it, can be parsed. No decision depends on labels.
func labelSelector(l *authorizationv1.LabelSelectorAttributes) (some, all bool) {
	if l.RawSelector != "" {
		_, err := labels.Parse(l.RawSelector)
		return err == nil, err == nil
	}
	read := 0
	for _, r := range l.Requirements {
		one := metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{r}}
		if _, err := metav1.LabelSelectorAsSelector(&one); err == nil {
			read++
		}
	}
	return read > 0, read == len(l.Requirements)
}

// allowEverything returns the rules that describe a privileged user.
func allowEverything() []rbacv1.PolicyRule {
	all := []string{"*"}
	return []rbacv1.PolicyRule{{Verbs: all, APIGroups: all, Resources: all}, {Verbs: all, NonResourceURLs: all}}
}

// rulesStatus converts rules to the status of a SelfSubjectRulesReview.
func rulesStatus(rules []rbacv1.PolicyRule) authorizationv1.SubjectRulesReviewStatus {
	s := authorizationv1.SubjectRulesReviewStatus{
		ResourceRules: []authorizationv1.ResourceRule{}, NonResourceRules: []authorizationv1.NonResourceRule{},
	}
	for _, r := range rules {
		if len(r.Resources) > 0 {
			s.ResourceRules = append(s.ResourceRules, authorizationv1.ResourceRule{
				Verbs: r.Verbs, APIGroups: r.APIGroups, Resources: r.Resources, ResourceNames: r.ResourceNames})
		}
		if len(r.NonResourceURLs) > 0 {
			s.NonResourceRules = append(s.NonResourceRules, authorizationv1.NonResourceRule{
				Verbs: r.Verbs, NonResourceURLs: r.NonResourceURLs})
		}
	}
	return s
}
