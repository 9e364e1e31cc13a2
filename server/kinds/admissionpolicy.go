package kinds

import (
	"time"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/util/jsonpath"

	"github.com/holt-project/holt/fsm"
)

// noParams is the table cell of a policy or binding without parameters.
const noParams = "<unset>"

func validatingAdmissionPolicy() *Kind {
	type policy = registrationv1.ValidatingAdmissionPolicy
	k := admissionKind("ValidatingAdmissionPolicy", "validatingadmissionpolicies", &Kind{
		New:     func() fsm.Value { return &policy{} },
		NewList: func() runtime.Object { return &registrationv1.ValidatingAdmissionPolicyList{} },
		Default: func(obj fsm.Value) {
			setDefaultPointer(&obj.(*policy).Spec.FailurePolicy, registrationv1.Fail)
			defaultMatchResources(obj.(*policy).Spec.MatchConstraints)
		},
		Prepare: preparer[*policy]{
			spec:       func(p *policy) any { return &p.Spec },
			initStatus: func(p *policy) { p.Status = registrationv1.ValidatingAdmissionPolicyStatus{} },
			keepStatus: func(p, old *policy) { p.Status = old.Status },
		}.prepare,
		Validate: func(obj fsm.Value) field.ErrorList { return validateValidatingPolicy(obj.(*policy)) },
		Columns:  admissionPolicyColumns("Validations"),
		Row: func(obj fsm.Value, now time.Time) []any {
			s := &obj.(*policy).Spec
			return []any{int64(len(s.Validations)), paramKindCell(s.ParamKind), age(obj, now)}
		},
	})
	k.Subresources = map[string]Subresource{"status": statusOnlySubresource(k.GVK, k.New, takeAdmissionPolicyStatus)}
	return k
}

func takeAdmissionPolicyStatus(p, body *registrationv1.ValidatingAdmissionPolicy) field.ErrorList {
	p.Status = body.Status
	errs := metav1validation.ValidateConditions(p.Status.Conditions, field.NewPath("status", "conditions"))
	if p.Status.TypeChecking == nil {
		return errs
	}
	for i, w := range p.Status.TypeChecking.ExpressionWarnings {
		path := field.NewPath("status", "typeChecking", "expressionWarnings").Index(i)
		if w.Warning == "" {
			errs = append(errs, field.Required(path.Child("warning"), ""))
		}
		if w.FieldRef == "" {
			errs = append(errs, field.Required(path.Child("fieldRef"), ""))
		} else if err := jsonpath.New("").Parse("{" + w.FieldRef + "}"); err != nil {
			errs = append(errs, field.Invalid(path.Child("fieldRef"), w.FieldRef, "invalid JSONPath: "+err.Error()))
		}
	}
	return errs
}

func mutatingAdmissionPolicy() *Kind {
	type policy = registrationv1.MutatingAdmissionPolicy
	return admissionKind("MutatingAdmissionPolicy", "mutatingadmissionpolicies", &Kind{
		New:     func() fsm.Value { return &policy{} },
		NewList: func() runtime.Object { return &registrationv1.MutatingAdmissionPolicyList{} },
		Default: func(obj fsm.Value) {
			setDefaultPointer(&obj.(*policy).Spec.FailurePolicy, registrationv1.Fail)
			defaultMatchResources(obj.(*policy).Spec.MatchConstraints)
		},
		Prepare:  preparer[*policy]{spec: func(p *policy) any { return &p.Spec }}.prepare,
		Validate: func(obj fsm.Value) field.ErrorList { return validateMutatingPolicy(&obj.(*policy).Spec) },
		Columns:  admissionPolicyColumns("Mutations"),
		Row: func(obj fsm.Value, now time.Time) []any {
			s := &obj.(*policy).Spec
			return []any{int64(len(s.Mutations)), paramKindCell(s.ParamKind), age(obj, now)}
		},
	})
}

func admissionPolicyColumns(counted string) []metav1.TableColumnDefinition {
	return []metav1.TableColumnDefinition{column(counted, "integer", "The number of expressions that the policy applies."),
		column("ParamKind", "string", "The kind of the policy's parameters."), ageColumn()}
}

func paramKindCell(k *registrationv1.ParamKind) string {
	if k == nil {
		return noParams
	}
	return k.APIVersion + "/" + k.Kind
}
