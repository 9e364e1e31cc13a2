package kinds

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/podspec"
)

func validateLimitRange(obj fsm.Value) field.ErrorList {
	var errs field.ErrorList
	limits := obj.(*corev1.LimitRange).Spec.Limits
	seen := sets.New[corev1.LimitType]()
	for i := range limits {
		path := field.NewPath("spec", "limits").Index(i)
		kind := limits[i].Type
		errs = append(errs, validateLimitType(kind, path.Child("type"))...)
		if seen.Has(kind) {
			errs = append(errs, field.Duplicate(path.Child("type"), kind))
		}
		seen.Insert(kind)
		errs = append(errs, validateLimits(&limits[i], path)...)
	}
	return errs
}

func validateLimitType(kind corev1.LimitType, path *field.Path) field.ErrorList {
	if errs := invalid(path, kind, qualifiedName(kind)); len(errs) > 0 {
		return errs
	}
	switch kind {
	case corev1.LimitTypePod, corev1.LimitTypeContainer, corev1.LimitTypePersistentVolumeClaim:
		return nil
	}
	if strings.Contains(string(kind), "/") {
		return nil
	}
	return field.ErrorList{field.Invalid(path, kind, "must be a standard limit type or fully qualified")}
}

func validateLimits(item *corev1.LimitRangeItem, path *field.Path) field.ErrorList {
	validateNames := validateLimitRangeResource(item.Type)
	errs := validateNames(item.Max, path.Child("max"))
	errs = append(errs, validateNames(item.Min, path.Child("min"))...)
	lists := []corev1.ResourceList{item.Max, item.Min, item.MaxLimitRequestRatio}
	if item.Type == corev1.LimitTypePod {
		errs = append(errs, forbidDefaults(item, path)...)
	} else {
		errs = append(errs, validateNames(item.Default, path.Child("default"))...)
		errs = append(errs, validateNames(item.DefaultRequest, path.Child("defaultRequest"))...)
		lists = append(lists, item.Default, item.DefaultRequest)
	}
	_, hasMin := item.Min[corev1.ResourceStorage]
	_, hasMax := item.Max[corev1.ResourceStorage]
	if item.Type == corev1.LimitTypePersistentVolumeClaim && !hasMin && !hasMax {
		errs = append(errs, field.Required(path.Child("limits"), "either minimum or maximum storage value is required, but neither was provided"))
	}
	errs = append(errs, validateNames(item.MaxLimitRequestRatio, path.Child("maxLimitRequestRatio"))...)
	names := sets.New[corev1.ResourceName]()
	for _, list := range lists {
		names.Insert(sortedKeys(list)...)
	}
	for _, name := range sets.List(names) {
		errs = append(errs, limitsOf(item, name).validate(path)...)
	}
	return errs
}

// validateLimitRangeResource returns the check for the resource names of a limit type. Pods and containers allow fewer
// names.
func validateLimitRangeResource(kind corev1.LimitType) func(corev1.ResourceList, *field.Path) field.ErrorList {
	check := validateAnyResource
	if kind == corev1.LimitTypePod || kind == corev1.LimitTypeContainer {
		check = podspec.ValidateResourceName
	}
	return func(list corev1.ResourceList, path *field.Path) field.ErrorList {
		var errs field.ErrorList
		for _, name := range sortedKeys(list) {
			errs = append(errs, check(name, path.Key(string(name)))...)
		}
		return errs
	}
}

func forbidDefaults(item *corev1.LimitRangeItem, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if len(item.Default) > 0 {
		errs = append(errs, field.Forbidden(path.Child("default"), "may not be specified when `type` is 'Pod'"))
	}
	if len(item.DefaultRequest) > 0 {
		errs = append(errs, field.Forbidden(path.Child("defaultRequest"), "may not be specified when `type` is 'Pod'"))
	}
	return errs
}

// bounds holds the values that a LimitRange item sets for one resource. A value that is not set is nil.
type bounds struct {
	name                                                  corev1.ResourceName
	minimum, maximum, defaultLimit, defaultRequest, ratio *resource.Quantity
}

func limitsOf(item *corev1.LimitRangeItem, name corev1.ResourceName) bounds {
	of := func(list corev1.ResourceList) *resource.Quantity {
		if q, found := list[name]; found {
			return &q
		}
		return nil
	}
	b := bounds{name: name, minimum: of(item.Min), maximum: of(item.Max), ratio: of(item.MaxLimitRequestRatio)}
	if item.Type != corev1.LimitTypePod {
		b.defaultLimit = of(item.Default)
		b.defaultRequest = of(item.DefaultRequest)
	}
	return b
}

func exceeds(a, b *resource.Quantity) bool { return a != nil && b != nil && a.Cmp(*b) > 0 }

// validate requires minimum <= defaultRequest <= defaultLimit <= maximum.
func (b bounds) validate(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for _, rule := range []struct {
		low, high *resource.Quantity
		field     string
		value     *resource.Quantity
		message   string
	}{
		{b.minimum, b.maximum, "min", b.minimum, "min value %s is greater than max value %s"},
		{b.minimum, b.defaultRequest, "defaultRequest", b.defaultRequest, "min value %s is greater than default request value %s"},
		{b.defaultRequest, b.maximum, "defaultRequest", b.defaultRequest, "default request value %s is greater than max value %s"},
		{b.defaultRequest, b.defaultLimit, "defaultRequest", b.defaultRequest, "default request value %s is greater than default limit value %s"},
		{b.minimum, b.defaultLimit, "default", b.minimum, "min value %s is greater than default value %s"},
		{b.defaultLimit, b.maximum, "default", b.maximum, "default value %s is greater than max value %s"},
	} {
		if exceeds(rule.low, rule.high) {
			errs = append(errs, field.Invalid(path.Child(rule.field).Key(string(b.name)), rule.value.String(),
				fmt.Sprintf(rule.message, rule.low, rule.high)))
		}
	}
	errs = append(errs, b.validateRatio(path.Child("maxLimitRequestRatio").Key(string(b.name)))...)
	if !podspec.Overcommits(b.name) && b.defaultLimit != nil && b.defaultRequest != nil && b.defaultLimit.Cmp(*b.defaultRequest) != 0 {
		errs = append(errs, field.Invalid(path.Child("defaultRequest").Key(string(b.name)), b.defaultRequest.String(),
			fmt.Sprintf("default value %s must equal to defaultRequest value %s in %s", b.defaultLimit, b.defaultRequest, b.name)))
	}
	return errs
}

// validateRatio rejects a maxLimitRequestRatio that is less than 1 or greater than maximum/minimum.
func (b bounds) validateRatio(path *field.Path) field.ErrorList {
	if b.ratio == nil {
		return nil
	}
	var errs field.ErrorList
	if b.ratio.Cmp(*resource.NewQuantity(1, resource.DecimalSI)) < 0 {
		errs = append(errs, field.Invalid(path, b.ratio.String(), fmt.Sprintf("ratio %s is less than 1", b.ratio)))
	}
	if b.minimum == nil || b.maximum == nil {
		return errs
	}
	largest := b.maximum.AsApproximateFloat64() / b.minimum.AsApproximateFloat64()
	if b.ratio.AsApproximateFloat64() > largest {
		errs = append(errs, field.Invalid(path, b.ratio.String(), fmt.Sprintf("ratio %s is greater than max/min = %f", b.ratio, largest)))
	}
	return errs
}
