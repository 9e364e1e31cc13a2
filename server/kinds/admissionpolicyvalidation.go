package kinds

import (
	"slices"
	"strings"

	"github.com/google/cel-go/cel"
	registrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	apiservercel "k8s.io/apiserver/pkg/cel"

	"github.com/holt-project/holt/server/kinds/expression"
)

const (
	maxAuditAnnotations = 20
	maxValueExpression  = 5 << 10 // bytes
)

func validateValidatingPolicy(p *registrationv1.ValidatingAdmissionPolicy) field.ErrorList {
	s := &p.Spec
	path := field.NewPath("spec")
	c := expression.NewCompiler(expression.Scope{HasParams: s.ParamKind != nil})
	errs := slices.Concat(validateAdmissionFailurePolicy(s.FailurePolicy, path), validateParamKind(s.ParamKind),
		validateMatchConstraints(s.MatchConstraints, admissionOperations), validateMatchConditions(c, s.MatchConditions, path),
		validatePolicyVariables(c, s.Variables), validateAuditAnnotations(c, p))
	if len(s.Validations) == 0 && len(s.AuditAnnotations) == 0 {
		errs = append(errs, field.Required(path.Child("validations"), "validations or auditAnnotations must contain at least one item"))
	}
	for i, v := range s.Validations {
		errs = append(errs, validatePolicyValidation(c, v, path.Child("validations").Index(i))...)
	}
	return errs
}

func validatePolicyValidation(c *expression.Compiler, v registrationv1.Validation, path *field.Path) field.ErrorList {
	errs := compileErrors(path.Child("expression"), v.Expression, c.Compile(v.Expression, cel.BoolType))
	if text := v.MessageExpression; text != "" {
		errs = append(errs, compileErrors(path.Child("messageExpression"), text, c.Compile(text, cel.StringType))...)
	}
	switch message := strings.TrimSpace(v.Message); {
	case message == "" && v.Message != "":
		errs = append(errs, field.Invalid(path.Child("message"), v.Message, "must be non-empty if specified"))
	case strings.Contains(message, "\n"):
		errs = append(errs, field.Invalid(path.Child("message"), v.Message, "must not contain line breaks"))
	}
	if v.Reason != nil {
		errs = append(errs, oneOf(path.Child("reason"), *v.Reason, metav1.StatusReasonForbidden, metav1.StatusReasonInvalid,
			metav1.StatusReasonRequestEntityTooLarge)...)
	}
	return errs
}

func validateAuditAnnotations(c *expression.Compiler, p *registrationv1.ValidatingAdmissionPolicy) (errs field.ErrorList) {
	path := field.NewPath("spec", "auditAnnotations")
	if n := len(p.Spec.AuditAnnotations); n > maxAuditAnnotations {
		return field.ErrorList{field.TooMany(path, n, maxAuditAnnotations)}
	}
	keys := sets.New[string]()
	for i, a := range p.Spec.AuditAnnotations {
		key := path.Index(i).Child("key")
		value := path.Index(i).Child("valueExpression")
		errs = slices.Concat(errs, invalid(key, a.Key, validation.IsQualifiedName(p.Name+"/"+a.Key)), firstUse(keys, key, a.Key))
		if text := strings.TrimSpace(a.ValueExpression); len(text) > maxValueExpression {
			errs = append(errs, field.TooLong(value, "", maxValueExpression))
		} else {
			errs = append(errs, compileErrors(value, text, c.Compile(text, cel.StringType, cel.NullType))...)
		}
	}
	return errs
}

func validateMutatingPolicy(s *registrationv1.MutatingAdmissionPolicySpec) field.ErrorList {
	path := field.NewPath("spec")
	c := expression.NewCompiler(expression.Scope{HasParams: s.ParamKind != nil, HasPatches: true})
	errs := slices.Concat(validateAdmissionFailurePolicy(s.FailurePolicy, path), validateParamKind(s.ParamKind),
		validateMatchConstraints(s.MatchConstraints, mutationOperations), validateMatchConditions(c, s.MatchConditions, path),
		validatePolicyVariables(c, s.Variables), validateReinvocation(&s.ReinvocationPolicy, path))
	if len(s.Mutations) == 0 {
		errs = append(errs, field.Required(path.Child("mutations"), "mutations must contain at least one item"))
	}
	for i, m := range s.Mutations {
		errs = append(errs, validatePolicyMutation(c, m, path.Child("mutations").Index(i))...)
	}
	return errs
}

func validatePolicyMutation(c *expression.Compiler, m registrationv1.Mutation, path *field.Path) field.ErrorList {
	errs := requiredChoice(path.Child("patchType"), &m.PatchType, registrationv1.PatchTypeApplyConfiguration, registrationv1.PatchTypeJSONPatch)
	if len(errs) > 0 {
		return errs
	}
	check := func(name string, t registrationv1.PatchType, patch *registrationv1.JSONPatch, result *cel.Type) field.ErrorList {
		at := path.Child(name)
		switch {
		case patch == nil && m.PatchType == t:
			return field.ErrorList{field.Required(at, "must be specified when patchType is "+string(t))}
		case patch == nil:
			return nil
		case m.PatchType != t:
			return field.ErrorList{field.Invalid(at, "{"+name+"}", "must not be specified when patchType is "+string(m.PatchType))}
		}
		return compileErrors(path.Child(name, "expression"), patch.Expression, c.Compile(patch.Expression, result))
	}
	return slices.Concat(check("jsonPatch", registrationv1.PatchTypeJSONPatch, m.JSONPatch, expression.JSONPatch),
		check("applyConfiguration", registrationv1.PatchTypeApplyConfiguration, (*registrationv1.JSONPatch)(m.ApplyConfiguration),
			expression.ApplyConfiguration))
}

func validateMatchConstraints(m *registrationv1.MatchResources, operations []registrationv1.OperationType) field.ErrorList {
	path := field.NewPath("spec", "matchConstraints")
	switch {
	case m == nil:
		return field.ErrorList{field.Required(path, "")}
	case len(m.ResourceRules) == 0:
		return field.ErrorList{field.Required(path.Child("resourceRules"), "")}
	}
	return validateMatchResources(m, path, operations)
}

func validateParamKind(k *registrationv1.ParamKind) field.ErrorList {
	if k == nil {
		return nil
	}
	path := field.NewPath("spec", "paramKind")
	errs := invalid(path.Child("kind"), k.Kind, validation.IsDNS1035Label(strings.ToLower(k.Kind)))
	path = path.Child("apiVersion")
	gv, err := schema.ParseGroupVersion(k.APIVersion)
	if err != nil || gv.Version == "" {
		return append(errs, field.Invalid(path, k.APIVersion, "must be VERSION or GROUP/VERSION"))
	}
	if gv.Group != "" {
		errs = append(errs, invalid(path, gv.Group, validation.IsDNS1123Subdomain(gv.Group))...)
	}
	return append(errs, invalid(path, gv.Version, validation.IsDNS1035Label(gv.Version))...)
}

// validatePolicyVariables also defines the variables in the compiler.
func validatePolicyVariables(c *expression.Compiler, variables []registrationv1.Variable) (errs field.ErrorList) {
	for i, v := range variables {
		path := field.NewPath("spec", "variables").Index(i)
		escaped, _ := apiservercel.Escape(v.Name)
		reserved := escaped == "__"+v.Name+"__"
		if reserved || len(content.IsCIdentifier(v.Name)) > 0 {
			errs = append(errs, field.Invalid(path.Child("name"), v.Name, "must be a valid CEL identifier"))
		}
		errs = append(errs, compileErrors(path.Child("expression"), v.Expression, c.Define(v.Name, v.Expression))...)
	}
	return errs
}
