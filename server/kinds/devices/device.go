package devices

import (
	"fmt"
	"regexp"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// semver matches the versions of semver.org 2.0.0.
var semver = regexp.MustCompile(`^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)` +
	`(-(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)(\.(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*))*)?` +
	`(\+[0-9a-zA-Z-]+(\.[0-9a-zA-Z-]+)*)?$`)

// validateDevice checks one device. perDeviceNodes is set if each device of the slice selects its own nodes.
func validateDevice(d *resourcev1.Device, perDeviceNodes bool, path *field.Path) field.ErrorList {
	errs := validateLabel(d.Name, path.Child("name"))
	n := len(d.Attributes) + len(d.Capacity)
	limit := resourcev1.ResourceSliceMaxAttributesAndCapacitiesPerDevice
	if n > limit {
		errs = append(errs, field.Invalid(path, n, fmt.Sprintf("the total number of attributes and capacities must not exceed %d", limit)))
	}
	at := path.Child("attributes")
	for _, name := range sorted(d.Attributes) {
		errs = append(errs, validateQualified(string(name), at)...)
		errs = append(errs, validateAttribute(d.Attributes[name], at.Key(string(name)))...)
	}
	at = path.Child("capacity")
	for _, name := range sorted(d.Capacity) {
		errs = append(errs, validateQualified(string(name), at)...)
		if policy := d.Capacity[name].RequestPolicy; policy != nil {
			errs = append(errs, validatePolicy(d, name, at.Key(string(name)).Child("requestPolicy"))...)
		}
	}
	errs = append(errs, each(d.Taints, resourcev1.DeviceTaintsMaxLength, ValidateTaint, path.Child("taints"))...)
	errs = append(errs, eachOnce(d.ConsumesCounters, resourcev1.ResourceSliceMaxDeviceCounterConsumptionsPerDevice, validateConsumption,
		func(c resourcev1.DeviceCounterConsumption) string { return c.CounterSet }, path.Child("consumesCounters"))...)
	errs = append(errs, validateNodeSelection(d, perDeviceNodes, path)...)
	return append(errs, validateBinding(d.BindingConditions, d.BindingFailureConditions, path)...)
}

func validateNodeSelection(d *resourcev1.Device, perDeviceNodes bool, path *field.Path) field.ErrorList {
	if perDeviceNodes {
		const rule = "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is set to true in the ResourceSlice spec"
		selection := nodeSelection{name: d.NodeName, selector: d.NodeSelector, all: d.AllNodes}
		return append(selection.validate(path, "must not be empty", nil), exactlyOne(selection.setFields(nil), path, rule, "")...)
	}
	if d.NodeName == nil && d.NodeSelector == nil && d.AllNodes == nil {
		return nil
	}
	return field.ErrorList{field.Invalid(path, nil,
		"`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec")}
}

func validateAttribute(a resourcev1.DeviceAttribute, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	values := 0
	for _, set := range []bool{a.BoolValue != nil, a.IntValue != nil, a.StringValue != nil, a.VersionValue != nil} {
		if set {
			values++
		}
	}
	limit := resourcev1.DeviceAttributeMaxValueLength
	if a.StringValue != nil && len(*a.StringValue) > limit {
		errs = append(errs, field.TooLong(path.Child("string"), "", limit))
	}
	if a.VersionValue != nil {
		at := path.Child("version")
		if !semver.MatchString(*a.VersionValue) {
			errs = append(errs, field.Invalid(at, *a.VersionValue, "must be a string compatible with semver.org spec 2.0.0"))
		}
		if len(*a.VersionValue) > limit {
			errs = append(errs, field.TooLong(at, "", limit))
		}
	}
	switch values {
	case 0:
		errs = append(errs, field.Invalid(path, "", "exactly one value must be specified"))
	case 1:
	default:
		errs = append(errs, field.Invalid(path, a, "exactly one value must be specified"))
	}
	return errs
}

func validateConsumption(c resourcev1.DeviceCounterConsumption, path *field.Path) field.ErrorList {
	return append(requireLabel(c.CounterSet, path.Child("counterSet")),
		validateCounters(c.Counters, resourcev1.ResourceSliceMaxCountersPerDeviceCounterConsumption, path.Child("counters"))...)
}
