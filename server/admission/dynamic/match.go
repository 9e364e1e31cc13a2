package dynamic

import (
	"slices"
	"strings"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

const namespaces = "namespaces"

type rule = registrationv1.NamedRuleWithOperations

// matcher selects the requests of a webhook, a policy or a binding.
type matcher struct {
	rules, excluded     []rule
	anyResource         bool // a binding without rules
	exact               bool
	namespaces, objects labels.Selector
}

func newMatcher(m *registrationv1.MatchResources) matcher {
	if m == nil {
		m = &registrationv1.MatchResources{}
	}
	return matcher{
		rules:      m.ResourceRules,
		excluded:   m.ExcludeResourceRules,
		exact:      pointsTo(m.MatchPolicy, registrationv1.Exact),
		namespaces: selector(m.NamespaceSelector),
		objects:    selector(m.ObjectSelector),
	}
}

func pointsTo[T comparable](p *T, value T) bool { return p != nil && *p == value }

func selector(s *metav1.LabelSelector) labels.Selector {
	parsed, err := metav1.LabelSelectorAsSelector(s)
	if s == nil || err != nil { // validation has rejected invalid selectors
		return labels.Everything()
	}
	return parsed
}

// selects returns the version of the attempt's kind that the rules name. It returns nil if rules or selectors do not match.
func (m *matcher) selects(t *attempt) *kinds.Kind {
	k := m.kind(t.cfg.Kinds, t.a)
	if k == nil || !m.selectsNamespace(t.view, t.a) || !m.selectsObject(t.a) {
		return nil
	}
	return k
}

// kind is like selects, but ignores the namespace and object selectors.
func (m *matcher) kind(registry *kinds.Registry, a *admission.Attributes) *kinds.Kind {
	switch {
	case m.matchRules(m.excluded, registry, a) != nil:
		return nil
	case m.anyResource:
		return a.Kind
	}
	return m.matchRules(m.rules, registry, a)
}

// matchRules returns the version of the kind that the rules match, or nil. It prefers the request's own version to an
// equivalent one.
func (m *matcher) matchRules(rules []rule, registry *kinds.Registry, a *admission.Attributes) *kinds.Kind {
	var equivalent *kinds.Kind
	for i := range rules {
		switch r := &rules[i]; {
		case !coversRequest(r, a):
		case coversVersion(r, a.Kind):
			return a.Kind
		case !m.exact && equivalent == nil:
			equivalent = equivalentKind(r, registry, a)
		}
	}
	return equivalent
}

func equivalentKind(r *rule, registry *kinds.Registry, a *admission.Attributes) *kinds.Kind {
	for _, k := range registry.Versions(a.Kind) {
		if _, has := k.Subresources[a.Subresource]; coversVersion(r, k) && (has || a.Subresource == "") {
			return k
		}
	}
	return nil
}

func listsOrWildcard[T ~string](list []T, value string) bool {
	return slices.Contains(list, "*") || slices.Contains(list, T(value))
}

func coversVersion(r *rule, k *kinds.Kind) bool {
	return listsOrWildcard(r.APIGroups, k.GVK.Group) && listsOrWildcard(r.APIVersions, k.GVK.Version)
}

// coversRequest checks all of a rule but the group and the version.
func coversRequest(r *rule, a *admission.Attributes) bool {
	otherScope := registrationv1.NamespacedScope
	if a.Kind.Namespaced {
		otherScope = registrationv1.ClusterScope
	}
	if !listsOrWildcard(r.Operations, string(a.Operation)) || pointsTo(r.Scope, otherScope) {
		return false
	}
	if len(r.ResourceNames) > 0 && !slices.Contains(r.ResourceNames, a.Name) {
		return false
	}
	return slices.ContainsFunc(r.Resources, func(entry string) bool {
		resource, sub, _ := strings.Cut(entry, "/")
		return (resource == "*" || resource == a.Kind.Resource) && (sub == "*" || sub == a.Subresource)
	})
}

// selectsNamespace matches a Namespace by its own labels. Other objects without a namespace always match.
func (m *matcher) selectsNamespace(v fsm.View, a *admission.Attributes) bool {
	if m.namespaces.Empty() {
		return true
	}
	name := a.Namespace
	switch {
	case a.Kind.Namespaced:
	case a.Kind.StoredAs() != namespaces:
		return true
	case a.Object != nil && a.Subresource == "":
		return m.namespaces.Matches(labels.Set(a.Object.GetLabels()))
	default:
		name = a.Name
	}
	var set labels.Set
	if o, ok := v.Get(fsm.Key{Resource: namespaces, Name: name}); ok {
		set = o.Value.GetLabels()
	}
	return m.namespaces.Matches(set)
}

// selectsObject matches the new or the old object. The options of a connection match only an empty selector.
func (m *matcher) selectsObject(a *admission.Attributes) bool {
	matches := func(obj any) bool {
		o, ok := obj.(metav1.Object)
		return ok && m.objects.Matches(labels.Set(o.GetLabels()))
	}
	switch {
	case m.objects.Empty():
		return true
	case a.Body != nil:
		return matches(a.Body)
	case bodyKind(a.Kind, a.Subresource) != a.Kind.GVK: // a Scale has no labels
		return m.objects.Matches(labels.Set{})
	}
	return matches(a.Object) || matches(a.Old)
}
