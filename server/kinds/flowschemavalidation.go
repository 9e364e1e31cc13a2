package kinds

import (
	"fmt"
	"slices"
	"strings"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// flowAll is the wildcard in a rule.
const flowAll = "*"

// flowVerbs lists the verbs that a rule may use.
var flowVerbs = []string{"create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch"}

func validateFlowSchema(obj fsm.Value) field.ErrorList {
	s := obj.(*flowcontrolv1.FlowSchema)
	path := field.NewPath("spec")
	errs := validatePrecedence(s, path.Child("matchingPrecedence"))
	if method := s.Spec.DistinguisherMethod; method != nil {
		errs = append(errs, oneOf(path.Child("distinguisherMethod", "type"), method.Type,
			flowcontrolv1.FlowDistinguisherMethodByNamespaceType, flowcontrolv1.FlowDistinguisherMethodByUserType)...)
	}
	at := path.Child("priorityLevelConfiguration", "name")
	if level := s.Spec.PriorityLevelConfiguration.Name; level == "" {
		errs = append(errs, field.Required(at, "must reference a priority level"))
	} else {
		errs = append(errs, invalid(at, level, apivalidation.NameIsDNSSubdomain(level, false))...)
	}
	for i := range s.Spec.Rules {
		errs = append(errs, validateFlowRule(&s.Spec.Rules[i], path.Child("rules").Index(i))...)
	}
	for _, fixed := range mandatoryFlowSchemas() {
		if fixed.Name == s.Name && !equality.Semantic.DeepEqual(fixed.Spec, s.Spec) {
			errs = append(errs, field.Invalid(path, s.Spec, fmt.Sprintf("spec of '%s' must equal the fixed value", s.Name)))
		}
	}
	return errs
}

func validatePrecedence(s *flowcontrolv1.FlowSchema, path *field.Path) field.ErrorList {
	switch n := s.Spec.MatchingPrecedence; {
	case n <= 0:
		return field.ErrorList{field.Invalid(path, n, "must be a positive value")}
	case n > flowcontrolv1.FlowSchemaMaxMatchingPrecedence:
		return field.ErrorList{field.Invalid(path, n, fmt.Sprintf("must not be greater than %v", flowcontrolv1.FlowSchemaMaxMatchingPrecedence))}
	case n == 1 && s.Name != flowcontrolv1.FlowSchemaNameExempt:
		return field.ErrorList{field.Invalid(path, n, "only the schema named 'exempt' may have matchingPrecedence 1")}
	}
	return nil
}

func validateFlowRule(r *flowcontrolv1.PolicyRulesWithSubjects, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if len(r.Subjects) == 0 {
		errs = append(errs, field.Required(path.Child("subjects"), "subjects must contain at least one value"))
	}
	for i := range r.Subjects {
		errs = append(errs, validateFlowSubject(&r.Subjects[i], path.Child("subjects").Index(i))...)
	}
	if len(r.ResourceRules)+len(r.NonResourceRules) == 0 {
		errs = append(errs, field.Required(path, "at least one of resourceRules and nonResourceRules has to be non-empty"))
	}
	for i := range r.ResourceRules {
		errs = append(errs, validateFlowResources(&r.ResourceRules[i], path.Child("resourceRules").Index(i))...)
	}
	for i := range r.NonResourceRules {
		errs = append(errs, validateFlowURLs(&r.NonResourceRules[i], path.Child("nonResourceRules").Index(i))...)
	}
	return errs
}

func validateFlowSubject(s *flowcontrolv1.Subject, path *field.Path) field.ErrorList {
	const (
		account = flowcontrolv1.SubjectKindServiceAccount
		user    = flowcontrolv1.SubjectKindUser
		group   = flowcontrolv1.SubjectKindGroup
	)
	errs := oneOf(path.Child("kind"), s.Kind, group, account, user)
	if len(errs) > 0 {
		return errs
	}
	for _, part := range []struct {
		name string
		kind flowcontrolv1.SubjectKind
		set  bool
	}{{"serviceAccount", account, s.ServiceAccount != nil}, {"user", user, s.User != nil}, {"group", group, s.Group != nil}} {
		switch at := path.Child(part.name); {
		case part.set && s.Kind != part.kind:
			errs = append(errs, field.Forbidden(at, fmt.Sprintf("%s is forbidden when subject kind is not '%s'", part.name, part.kind)))
		case !part.set && s.Kind == part.kind:
			errs = append(errs, field.Required(at, fmt.Sprintf("%s is required when subject kind is '%s'", part.name, part.kind)))
		}
	}
	switch {
	case s.Kind == account && s.ServiceAccount != nil:
		errs = append(errs, validateFlowAccount(s.ServiceAccount, path.Child("serviceAccount"))...)
	case s.Kind == user && s.User != nil && s.User.Name == "":
		errs = append(errs, field.Required(path.Child("user", "name"), ""))
	case s.Kind == group && s.Group != nil && s.Group.Name == "":
		errs = append(errs, field.Required(path.Child("group", "name"), ""))
	}
	return errs
}

func validateFlowAccount(s *flowcontrolv1.ServiceAccountSubject, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if s.Name == "" {
		errs = append(errs, field.Required(path.Child("name"), ""))
	} else if s.Name != flowAll {
		errs = append(errs, invalid(path.Child("name"), s.Name, apivalidation.ValidateServiceAccountName(s.Name, false))...)
	}
	if s.Namespace == "" {
		return append(errs, field.Required(path.Child("namespace"), "must specify namespace for service account"))
	}
	return append(errs, invalid(path.Child("namespace"), s.Namespace, apivalidation.ValidateNamespaceName(s.Namespace, false))...)
}

// validateFlowList requires a list that is not empty, and in which a wildcard is the only entry.
func validateFlowList(list []string, missing, others string, path *field.Path) field.ErrorList {
	switch {
	case len(list) == 0:
		return field.ErrorList{field.Required(path, missing)}
	case len(list) > 1 && slices.Contains(list, flowAll):
		return field.ErrorList{field.Invalid(path, list, "if '*' is present, must not specify other "+others)}
	}
	return nil
}

func validateFlowVerbs(verbs []string, path *field.Path) field.ErrorList {
	errs := validateFlowList(verbs, "verbs must contain at least one value", "verbs", path)
	if !slices.Contains(verbs, flowAll) && !sets.New(flowVerbs...).HasAll(verbs...) {
		errs = append(errs, field.NotSupported(path, verbs, flowVerbs))
	}
	return errs
}

func validateFlowResources(r *flowcontrolv1.ResourcePolicyRule, path *field.Path) field.ErrorList {
	errs := validateFlowVerbs(r.Verbs, path.Child("verbs"))
	errs = append(errs, validateFlowList(r.APIGroups, "resource rules must supply at least one api group", "api groups", path.Child("apiGroups"))...)
	errs = append(errs, validateFlowList(r.Resources, "resource rules must supply at least one resource", "resources", path.Child("resources"))...)
	at := path.Child("namespaces")
	if len(r.Namespaces) > 0 || !r.ClusterScope {
		errs = append(errs, validateFlowList(r.Namespaces,
			"resource rules that are not cluster scoped must supply at least one namespace", "namespaces", at)...)
	}
	if slices.Contains(r.Namespaces, flowAll) {
		return errs
	}
	for i, name := range r.Namespaces {
		for _, message := range apivalidation.ValidateNamespaceName(name, false) {
			errs = append(errs, field.Invalid(at.Index(i), name, "each member of this list must be '*' or a DNS-1123 label; "+message))
		}
	}
	return errs
}

func validateFlowURLs(r *flowcontrolv1.NonResourcePolicyRule, path *field.Path) field.ErrorList {
	errs := validateFlowVerbs(r.Verbs, path.Child("verbs"))
	at := path.Child("nonResourceURLs")
	errs = append(errs, validateFlowList(r.NonResourceURLs, "nonResourceURLs must contain at least one value", "non-resource URLs", at)...)
	if slices.Contains(r.NonResourceURLs, flowAll) {
		return errs
	}
	for i, url := range r.NonResourceURLs {
		if problem := flowURLProblem(url); problem != "" {
			errs = append(errs, field.Invalid(at.Index(i), url, problem))
		}
	}
	return errs
}

// flowURLProblem explains what is wrong with a URL path, or returns "". The last segment may be a wildcard.
func flowURLProblem(path string) string {
	wildcards := strings.Count(path, flowAll)
	switch {
	case path == "":
		return "must not be empty"
	case path == "/":
		return ""
	case !strings.HasPrefix(path, "/"):
		return "must start with slash"
	case strings.Contains(path, " "):
		return "must not contain white-space"
	case strings.Contains(path, "//"):
		return "must not contain double slash"
	case wildcards > 1, wildcards == 1 && !strings.HasSuffix(path, "/*"):
		return "wildcard can only do suffix matching"
	}
	return ""
}
