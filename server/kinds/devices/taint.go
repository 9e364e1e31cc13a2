package devices

import (
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// DefaultTaint sets the taint's timeAdded, unless it is already set or added is zero.
func DefaultTaint(t *resourcev1.DeviceTaint, added metav1.Time) {
	if t.TimeAdded == nil && !added.IsZero() {
		t.TimeAdded = &added
	}
}

// ValidateTaint checks a taint.
func ValidateTaint(t resourcev1.DeviceTaint, path *field.Path) field.ErrorList {
	errs := metav1validation.ValidateLabelName(t.Key, path.Child("key"))
	errs = append(errs, invalid(path.Child("value"), t.Value, validation.IsValidLabelValue(t.Value))...)
	return append(errs, required(path.Child("effect"), t.Effect, effects...)...)
}

// effects lists the valid effects of a device taint.
var effects = []resourcev1.DeviceTaintEffect{
	resourcev1.DeviceTaintEffectNoExecute, resourcev1.DeviceTaintEffectNoSchedule, resourcev1.DeviceTaintEffectNone,
}

// ValidateTaintSelector checks the device selector of a DeviceTaintRule. A nil selector is valid and selects no devices.
func ValidateTaintSelector(s *resourcev1.DeviceTaintSelector, path *field.Path) field.ErrorList {
	if s == nil {
		return nil
	}
	var errs field.ErrorList
	if s.Driver != nil {
		errs = append(errs, validateDriver(*s.Driver, path.Child("driver"))...)
	}
	if s.Pool != nil {
		errs = append(errs, validatePool(*s.Pool, path.Child("pool"))...)
	}
	if s.Device != nil {
		errs = append(errs, validateLabel(*s.Device, path.Child("device"))...)
	}
	return errs
}

// DefaultTolerations sets each missing operator to Equal.
func DefaultTolerations(tolerations []resourcev1.DeviceToleration) {
	for i := range tolerations {
		if tolerations[i].Operator == "" {
			tolerations[i].Operator = resourcev1.DeviceTolerationOpEqual
		}
	}
}

func validateTolerations(tolerations []resourcev1.DeviceToleration, path *field.Path) field.ErrorList {
	return each(tolerations, resourcev1.DeviceTolerationsMaxLength, func(t resourcev1.DeviceToleration, path *field.Path) field.ErrorList {
		var errs field.ErrorList
		if t.Key != "" {
			errs = append(errs, metav1validation.ValidateLabelName(t.Key, path.Child("key"))...)
		}
		switch at := path.Child("value"); {
		case t.Operator == resourcev1.DeviceTolerationOpExists && t.Value != "":
			errs = append(errs, field.Invalid(at, t.Value, "must be empty for operator `Exists`"))
		case t.Operator == resourcev1.DeviceTolerationOpEqual:
			errs = append(errs, invalid(at, t.Value, validation.IsValidLabelValue(t.Value))...)
		}
		errs = append(errs, required(path.Child("operator"), t.Operator, resourcev1.DeviceTolerationOpEqual, resourcev1.DeviceTolerationOpExists)...)
		if t.Effect != "" {
			errs = append(errs, oneOf(path.Child("effect"), t.Effect, effects...)...)
		}
		return errs
	}, path)
}
