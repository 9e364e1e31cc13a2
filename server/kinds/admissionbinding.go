package kinds

import (
	"cmp"
	"slices"
	"strings"
	"time"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

func validatingAdmissionPolicyBinding() *Kind {
	return admissionBinding("ValidatingAdmissionPolicyBinding", &Kind{
		New:     func() fsm.Value { return &registrationv1.ValidatingAdmissionPolicyBinding{} },
		NewList: func() runtime.Object { return &registrationv1.ValidatingAdmissionPolicyBindingList{} },
		Validate: func(obj fsm.Value) field.ErrorList {
			return append(validateAdmissionBinding(obj, admissionOperations), validateValidationActions(PolicyBinding(obj).ValidationActions)...)
		},
	})
}

func mutatingAdmissionPolicyBinding() *Kind {
	return admissionBinding("MutatingAdmissionPolicyBinding", &Kind{
		New:      func() fsm.Value { return &registrationv1.MutatingAdmissionPolicyBinding{} },
		NewList:  func() runtime.Object { return &registrationv1.MutatingAdmissionPolicyBindingList{} },
		Validate: func(obj fsm.Value) field.ErrorList { return validateAdmissionBinding(obj, mutationOperations) },
	})
}

func admissionBinding(kind string, k *Kind) *Kind {
	k.Default = func(obj fsm.Value) { defaultMatchResources(PolicyBinding(obj).MatchResources) }
	k.Prepare = preparer[fsm.Value]{spec: func(obj fsm.Value) any { return PolicyBinding(obj) }}.prepare
	k.Columns = []metav1.TableColumnDefinition{column("PolicyName", "string", "The policy that the binding applies."),
		column("ParamRef", "string", "The parameters that the policy gets."), ageColumn()}
	k.Row = func(obj fsm.Value, now time.Time) []any {
		s := PolicyBinding(obj)
		params := noParams
		switch ref := s.ParamRef; {
		case ref == nil:
		case ref.Name != "":
			params = cmp.Or(ref.Namespace, "*") + "/" + ref.Name
		default:
			params = metav1.FormatLabelSelector(ref.Selector)
		}
		return []any{s.PolicyName, params, age(obj, now)}
	}
	return admissionKind(kind, strings.ToLower(kind)+"s", k)
}

// PolicyBinding returns the specification of either kind of binding. The binding of a mutating policy has no actions.
func PolicyBinding(binding fsm.Value) registrationv1.ValidatingAdmissionPolicyBindingSpec {
	if b, ok := binding.(*registrationv1.MutatingAdmissionPolicyBinding); ok {
		return registrationv1.ValidatingAdmissionPolicyBindingSpec{PolicyName: b.Spec.PolicyName, ParamRef: b.Spec.ParamRef,
			MatchResources: b.Spec.MatchResources}
	}
	return binding.(*registrationv1.ValidatingAdmissionPolicyBinding).Spec
}

func validateAdmissionBinding(obj fsm.Value, operations []registrationv1.OperationType) field.ErrorList {
	s := PolicyBinding(obj)
	path := field.NewPath("spec")
	errs := field.ErrorList{field.Required(path.Child("policyName"), "")}
	if s.PolicyName != "" {
		errs = invalid(path.Child("policyName"), s.PolicyName, validation.IsDNS1123Subdomain(s.PolicyName))
	}
	errs = append(errs, validateMatchResources(s.MatchResources, path.Child("matchResources"), operations)...)
	r := s.ParamRef
	path = path.Child("paramRef")
	switch {
	case r == nil:
		return errs
	case r.Name == "" && r.Selector == nil:
		errs = append(errs, field.Required(path, "one of name or selector must be specified"))
	case r.Name != "" && r.Selector != nil:
		errs = append(errs, field.Forbidden(path.Child("name"), "name and selector are mutually exclusive"))
	}
	return slices.Concat(errs, invalid(path.Child("name"), r.Name, content.IsPathSegmentName(r.Name)),
		metav1validation.ValidateLabelSelector(r.Selector, metav1validation.LabelSelectorValidationOptions{}, path.Child("selector")),
		requiredChoice(path.Child("parameterNotFoundAction"), r.ParameterNotFoundAction, registrationv1.DenyAction, registrationv1.AllowAction))
}

func validateValidationActions(actions []registrationv1.ValidationAction) (errs field.ErrorList) {
	path := field.NewPath("spec", "validationActions")
	if len(actions) == 0 {
		return field.ErrorList{field.Required(path, "at least one validation action is required")}
	}
	seen := sets.New[registrationv1.ValidationAction]()
	for i, action := range actions {
		errs = append(errs, oneOf(path.Index(i), action, registrationv1.Audit, registrationv1.Deny, registrationv1.Warn)...)
		errs = append(errs, firstUse(seen, path.Index(i), action)...)
	}
	if seen.HasAll(registrationv1.Deny, registrationv1.Warn) {
		errs = append(errs, field.Invalid(path, actions, "must not contain both Deny and Warn"))
	}
	return errs
}
