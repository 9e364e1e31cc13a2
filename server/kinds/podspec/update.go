package podspec

import (
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const immutable = "pod updates may not change fields other than `spec.containers[*].image`," +
	"`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing " +
	"tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)"

// ValidateUpdate returns the errors for changes to a pod's spec that are not allowed. An update cannot set or change the
// node; only the binding subresource assigns one.
func ValidateUpdate(spec, old *corev1.PodSpec, path *field.Path) field.ErrorList {
	errs := validateDeadline(spec, old, path.Child("activeDeadlineSeconds"))
	errs = append(errs, validateTolerationsKept(spec.Tolerations, old.Tolerations, path.Child("tolerations"))...)
	errs = append(errs, validateNarrowed(spec, old, path)...)
	const fixed = "pod updates may not add or remove containers"
	if len(spec.Containers) != len(old.Containers) {
		return append(errs, field.Forbidden(path.Child("containers"), fixed))
	}
	if len(spec.InitContainers) != len(old.InitContainers) {
		return append(errs, field.Forbidden(path.Child("initContainers"), fixed))
	}
	masked := spec.DeepCopy()
	for i := range masked.Containers {
		masked.Containers[i].Image = old.Containers[i].Image
	}
	for i := range masked.InitContainers {
		masked.InitContainers[i].Image = old.InitContainers[i].Image
	}
	masked.ActiveDeadlineSeconds = old.ActiveDeadlineSeconds
	masked.Tolerations = old.Tolerations
	if negative(old.TerminationGracePeriodSeconds) && isOne(spec.TerminationGracePeriodSeconds) {
		masked.TerminationGracePeriodSeconds = old.TerminationGracePeriodSeconds
	}
	errs = append(errs, validateNoNewGates(spec.SchedulingGates, old.SchedulingGates, path.Child("schedulingGates"))...)
	maskGated(masked, old)
	if !equality.Semantic.DeepEqual(masked, old) {
		errs = append(errs, field.Forbidden(path, immutable))
	}
	return errs
}

func validateNoNewGates(gates, old []corev1.PodSchedulingGate, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	had := sets.New(old...)
	for i, g := range gates {
		if !had.Has(g) {
			errs = append(errs, field.Forbidden(path.Index(i).Child("name"), "only deletion is allowed, but found new scheduling gate '"+g.Name+"'"))
		}
	}
	return errs
}

func validateDeadline(spec, old *corev1.PodSpec, path *field.Path) field.ErrorList {
	before := old.ActiveDeadlineSeconds
	after := spec.ActiveDeadlineSeconds
	switch {
	case after == nil && before != nil:
		return field.ErrorList{field.Invalid(path, after, "must not update from a positive integer to nil value")}
	case after == nil || *after < 0 || *after > math.MaxInt32 || before == nil:
		return nil
	case *before < *after:
		return field.ErrorList{field.Invalid(path, *after, "must be less than or equal to previous value")}
	}
	return nil
}

func validateTolerationsKept(tolerations, old []corev1.Toleration, path *field.Path) field.ErrorList {
	for _, o := range old {
		found := false
		for _, t := range tolerations {
			// The seconds of a toleration may change; it stays the same toleration.
			o.TolerationSeconds = nil
			t.TolerationSeconds = nil
			found = found || equality.Semantic.DeepEqual(o, t)
		}
		if !found {
			return field.ErrorList{field.Forbidden(path, "existing toleration can not be modified except its tolerationSeconds")}
		}
	}
	return nil
}

func negative(seconds *int64) bool { return seconds != nil && *seconds < 0 }

func isOne(seconds *int64) bool { return seconds != nil && *seconds == 1 }
