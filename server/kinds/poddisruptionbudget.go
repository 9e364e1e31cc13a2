package kinds

import (
	"time"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

func podDisruptionBudget() *Kind {
	gvk := policyv1.SchemeGroupVersion.WithKind("PodDisruptionBudget")
	newBody := func() fsm.Value { return &policyv1.PodDisruptionBudget{} }
	return &Kind{
		GVK:      gvk,
		Resource: "poddisruptionbudgets", Singular: "poddisruptionbudget", ShortNames: []string{"pdb"},
		RequiresResourceVersion: true,
		Namespaced:              true,
		New:                     newBody,
		NewList:                 func() runtime.Object { return &policyv1.PodDisruptionBudgetList{} },
		Prepare: preparer[*policyv1.PodDisruptionBudget]{
			spec:       func(b *policyv1.PodDisruptionBudget) any { return &b.Spec },
			initStatus: func(b *policyv1.PodDisruptionBudget) { b.Status = policyv1.PodDisruptionBudgetStatus{} },
			keepStatus: func(b, old *policyv1.PodDisruptionBudget) { b.Status = old.Status },
		}.prepare,
		Validate:     validateBudget,
		ValidateName: pathSegment, // no other name is derived from a budget's name
		Subresources: map[string]Subresource{"status": statusSubresource(gvk, newBody, takeBudgetStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("Min Available", "string", "The minimum number of pods that must be available."),
			column("Max Unavailable", "string", "The maximum number of pods that may be unavailable."),
			column("Allowed Disruptions", "integer", "Calculated number of pods that may be disrupted at this time."),
			ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			b := obj.(*policyv1.PodDisruptionBudget)
			return []any{podsText(b.Spec.MinAvailable), podsText(b.Spec.MaxUnavailable), int64(b.Status.DisruptionsAllowed), age(obj, now)}
		},
	}
}

func podsText(value *intstr.IntOrString) string {
	if value == nil {
		return "N/A"
	}
	return value.String()
}

func validateBudget(obj fsm.Value) field.ErrorList {
	spec := &obj.(*policyv1.PodDisruptionBudget).Spec
	path := field.NewPath("spec")
	var errs field.ErrorList
	if spec.MinAvailable != nil && spec.MaxUnavailable != nil {
		errs = append(errs, field.Invalid(path, *spec, "minAvailable and maxUnavailable cannot be both set"))
	}
	for _, s := range []struct {
		name  string
		value *intstr.IntOrString
	}{{"minAvailable", spec.MinAvailable}, {"maxUnavailable", spec.MaxUnavailable}} {
		errs = append(errs, validateIntOrPercent(s.value, path.Child(s.name))...)
		errs = append(errs, validateAtMost100Percent(s.value, path.Child(s.name))...)
	}
	errs = append(errs, metav1validation.ValidateLabelSelector(spec.Selector, metav1validation.LabelSelectorValidationOptions{}, path.Child("selector"))...)
	if policy := spec.UnhealthyPodEvictionPolicy; policy != nil {
		errs = append(errs, oneOf(path.Child("unhealthyPodEvictionPolicy"), *policy, policyv1.AlwaysAllow, policyv1.IfHealthyBudget)...)
	}
	return errs
}

func takeBudgetStatus(b, body *policyv1.PodDisruptionBudget) field.ErrorList {
	b.Status = body.Status
	s := &b.Status
	path := field.NewPath("status")
	errs := metav1validation.ValidateConditions(s.Conditions, path.Child("conditions"))
	return append(errs, nonNegative(
		count{path.Child("disruptionsAllowed"), s.DisruptionsAllowed}, count{path.Child("currentHealthy"), s.CurrentHealthy},
		count{path.Child("desiredHealthy"), s.DesiredHealthy}, count{path.Child("expectedPods"), s.ExpectedPods},
	)...)
}
