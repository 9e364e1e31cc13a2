package kinds

import (
	"fmt"
	"slices"
	"strings"

	"github.com/google/cel-go/cel"
	registrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/kinds/expression"
)

const maxMatchConditions = 64

// The operations that a rule may name. A deletion has no object for a policy to mutate.
var (
	admissionOperations = []registrationv1.OperationType{"*", "CONNECT", "CREATE", "DELETE", "UPDATE"}
	mutationOperations  = []registrationv1.OperationType{"*", "CONNECT", "CREATE", "UPDATE"}
)

// firstUse adds the value to seen, and returns a Duplicate error if it was already there.
func firstUse[T comparable](seen sets.Set[T], path *field.Path, value T) field.ErrorList {
	if seen.Has(value) {
		return field.ErrorList{field.Duplicate(path, value)}
	}
	seen.Insert(value)
	return nil
}

func requiredChoice[T ~string](path *field.Path, value *T, allowed ...T) field.ErrorList {
	if value == nil || *value == "" {
		return field.ErrorList{field.Required(path, fmt.Sprintf("must specify one of %v", allowed))}
	}
	return oneOf(path, *value, allowed...)
}

func validateAdmissionFailurePolicy(p *registrationv1.FailurePolicyType, parent *field.Path) field.ErrorList {
	return requiredChoice(parent.Child("failurePolicy"), p, registrationv1.Fail, registrationv1.Ignore)
}

func validateReinvocation(p *registrationv1.ReinvocationPolicyType, parent *field.Path) field.ErrorList {
	return requiredChoice(parent.Child("reinvocationPolicy"), p, registrationv1.IfNeededReinvocationPolicy, registrationv1.NeverReinvocationPolicy)
}

func defaultMatchResources(m *registrationv1.MatchResources) {
	if m == nil {
		return
	}
	setDefaultPointer(&m.MatchPolicy, registrationv1.Equivalent)
	setDefaultPointer(&m.NamespaceSelector, metav1.LabelSelector{})
	setDefaultPointer(&m.ObjectSelector, metav1.LabelSelector{})
	for _, rules := range [][]registrationv1.NamedRuleWithOperations{m.ResourceRules, m.ExcludeResourceRules} {
		for i := range rules {
			setDefaultPointer(&rules[i].Scope, registrationv1.AllScopes)
		}
	}
}

func validateMatchResources(m *registrationv1.MatchResources, path *field.Path, operations []registrationv1.OperationType) field.ErrorList {
	if m == nil {
		return nil
	}
	var strict metav1validation.LabelSelectorValidationOptions
	return slices.Concat(
		requiredChoice(path.Child("matchPolicy"), m.MatchPolicy, registrationv1.Equivalent, registrationv1.Exact),
		metav1validation.ValidateLabelSelector(m.NamespaceSelector, strict, path.Child("namespaceSelector")),
		metav1validation.ValidateLabelSelector(m.ObjectSelector, strict, path.Child("objectSelector")),
		validateNamedRules(m.ResourceRules, path.Child("resourceRules"), operations),
		validateNamedRules(m.ExcludeResourceRules, path.Child("excludeResourceRules"), admissionOperations))
}

func validateNamedRules(rules []registrationv1.NamedRuleWithOperations, path *field.Path, operations []registrationv1.OperationType) (errs field.ErrorList) {
	for i, r := range rules {
		names := sets.New[string]()
		for j, name := range r.ResourceNames {
			at := path.Index(i).Child("resourceNames").Index(j)
			errs = append(errs, invalid(at, name, content.IsPathSegmentName(name))...)
			errs = append(errs, firstUse(names, at, name)...)
		}
		errs = append(errs, validateAdmissionRule(r.RuleWithOperations, path.Index(i), operations)...)
	}
	return errs
}

func validateAdmissionRule(r registrationv1.RuleWithOperations, path *field.Path, operations []registrationv1.OperationType) field.ErrorList {
	errs := slices.Concat(
		wildcardOrList(path.Child("operations"), r.Operations, "*", "operations"),
		wildcardOrList(path.Child("apiGroups"), r.APIGroups, "*", "API groups"),
		wildcardOrList(path.Child("apiVersions"), r.APIVersions, "*", "API versions"),
		validateAdmissionResources(r.Resources, path.Child("resources")),
		requiredChoice(path.Child("scope"), r.Scope, registrationv1.AllScopes, registrationv1.ClusterScope, registrationv1.NamespacedScope))
	for i, op := range r.Operations {
		errs = append(errs, oneOf(path.Child("operations").Index(i), op, operations...)...)
	}
	if i := slices.Index(r.APIVersions, ""); i >= 0 {
		errs = append(errs, field.Required(path.Child("apiVersions").Index(i), ""))
	}
	return errs
}

func wildcardOrList[T ~string](path *field.Path, values []T, wildcard T, what string) field.ErrorList {
	switch {
	case len(values) == 0:
		return field.ErrorList{field.Required(path, "")}
	case len(values) > 1 && slices.Contains(values, wildcard):
		return field.ErrorList{field.Invalid(path, values, fmt.Sprintf("if '%s' is present, must not specify other %s", wildcard, what))}
	}
	return nil
}

// validateAdmissionResources rejects an entry that an earlier wildcard already covers. Like Kubernetes, it accepts a
// wildcard that comes after the entry.
func validateAdmissionResources(resources []string, path *field.Path) field.ErrorList {
	errs := wildcardOrList(path, resources, "*/*", "resources")
	earlier := sets.New[string]()
	for i, entry := range resources {
		wildcards := []string{"*"}
		if resource, sub, ok := strings.Cut(entry, "/"); ok {
			wildcards = []string{resource + "/*", "*/" + sub}
		}
		j := slices.IndexFunc(wildcards, earlier.Has)
		if entry == "" {
			errs = append(errs, field.Required(path.Index(i), ""))
		} else if j >= 0 && entry != "*" {
			errs = append(errs, field.Invalid(path.Index(i), entry, fmt.Sprintf("if '%s' is present, must not specify %s", wildcards[j], entry)))
		}
		earlier.Insert(entry)
	}
	return errs
}

func validateMatchConditions(c *expression.Compiler, conditions []registrationv1.MatchCondition, parent *field.Path) (errs field.ErrorList) {
	path := parent.Child("matchConditions")
	if len(conditions) > maxMatchConditions {
		return field.ErrorList{field.TooMany(path, len(conditions), maxMatchConditions)}
	}
	names := sets.New[string]()
	for i, m := range conditions {
		name := path.Index(i).Child("name")
		errs = slices.Concat(errs, compileErrors(path.Index(i).Child("expression"), m.Expression, c.Compile(m.Expression, cel.BoolType)),
			invalid(name, m.Name, validation.IsQualifiedName(m.Name)), firstUse(names, name, m.Name))
	}
	return errs
}

func compileErrors(path *field.Path, text string, p *expression.Program) field.ErrorList {
	switch {
	case strings.TrimSpace(text) == "":
		return field.ErrorList{field.Required(path, "expression is not specified")}
	case p.Err != nil:
		return field.ErrorList{field.Invalid(path, text, p.Err.Error())}
	}
	return nil
}
