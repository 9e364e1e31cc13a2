package devices

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/kinds/podspec"
)

// DropFromSlice clears the fields of disabled features.
func DropFromSlice(spec *resourcev1.ResourceSliceSpec) {
	spec.PartitionTypeAttribute = nil
	spec.SkipNodeOperations = nil
	for i := range spec.Devices {
		d := &spec.Devices[i]
		d.NodeAllocatableResources = nil
		for j := range d.ConsumesCounters {
			d.ConsumesCounters[j].CompatibilityGroups = nil
		}
		for name, a := range d.Attributes {
			a.IntValues = nil
			a.BoolValues = nil
			a.StringValues = nil
			a.VersionValues = nil
			d.Attributes[name] = a
		}
	}
}

// DefaultTaints sets timeAdded on the device taints that lack it. A taint that is also in the old spec keeps its time, and
// any other gets added.
func DefaultTaints(spec, old *resourcev1.ResourceSliceSpec, added metav1.Time) {
	type key struct {
		device, key string
		effect      resourcev1.DeviceTaintEffect
	}
	since := map[key]metav1.Time{}
	if old != nil {
		for _, d := range old.Devices {
			for _, t := range d.Taints {
				if t.TimeAdded != nil {
					since[key{d.Name, t.Key, t.Effect}] = *t.TimeAdded
				}
			}
		}
	}
	for i := range spec.Devices {
		d := &spec.Devices[i]
		for j := range d.Taints {
			taint := &d.Taints[j]
			DefaultTaint(taint, since[key{d.Name, taint.Key, taint.Effect}])
			DefaultTaint(taint, added) // has no effect if the old slice had a time
		}
	}
}

// ValidateSlice checks the spec of a ResourceSlice.
func ValidateSlice(spec *resourcev1.ResourceSliceSpec, path *field.Path) field.ErrorList {
	errs := validateDriver(spec.Driver, path.Child("driver"))
	pool := path.Child("pool")
	errs = append(errs, validatePool(spec.Pool.Name, pool.Child("name"))...)
	if n := spec.Pool.ResourceSliceCount; n <= 0 {
		errs = append(errs, field.Invalid(pool.Child("resourceSliceCount"), n, "must be greater than zero"))
	}
	if n := spec.Pool.Generation; n < 0 {
		errs = append(errs, field.Invalid(pool.Child("generation"), n, "must be greater than or equal to zero"))
	}
	selection := nodeSelection{name: spec.NodeName, selector: spec.NodeSelector, all: spec.AllNodes}
	perDevice := spec.PerDeviceNodeSelection
	errs = append(errs, selection.validate(path, "must be either unset or set to a non-empty string", perDevice)...)
	if s := spec.NodeSelector; s != nil && len(s.NodeSelectorTerms) != 1 {
		errs = append(errs, field.Invalid(path.Child("nodeSelector", "nodeSelectorTerms"), s.NodeSelectorTerms, "must have exactly one node selector term"))
	}
	const rule = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"
	errs = append(errs, exactlyOne(selection.setFields(perDevice), path, rule, ", but multiple fields are set")...)
	if spec.SharedCounters != nil && spec.Devices != nil {
		errs = append(errs, field.Invalid(path, "", "only one of `sharedCounters` or `devices` is allowed"))
	}
	errs = append(errs, eachOnce(spec.Devices, maxDevices(spec), func(d resourcev1.Device, path *field.Path) field.ErrorList {
		return validateDevice(&d, perDevice != nil && *perDevice, path)
	}, func(d resourcev1.Device) string { return d.Name }, path.Child("devices"))...)
	return append(errs, eachOnce(spec.SharedCounters, resourcev1.ResourceSliceMaxCounterSets, validateCounterSet,
		func(s resourcev1.CounterSet) string { return s.Name }, path.Child("sharedCounters"))...)
}

// ValidateSliceUpdate rejects changes to the pool name, the driver and the node name.
func ValidateSliceUpdate(spec, old *resourcev1.ResourceSliceSpec, path *field.Path) field.ErrorList {
	errs := apivalidation.ValidateImmutableField(spec.Pool.Name, old.Pool.Name, path.Child("pool", "name"))
	errs = append(errs, apivalidation.ValidateImmutableField(spec.Driver, old.Driver, path.Child("driver"))...)
	return append(errs, apivalidation.ValidateImmutableField(spec.NodeName, old.NodeName, path.Child("nodeName"))...)
}

// maxDevices returns how many devices a slice may have. The limit is lower if a device has taints or consumes counters.
func maxDevices(spec *resourcev1.ResourceSliceSpec) int {
	for i := range spec.Devices {
		if len(spec.Devices[i].Taints)+len(spec.Devices[i].ConsumesCounters) > 0 {
			return resourcev1.ResourceSliceMaxDevicesWithAdvancedFeatures
		}
	}
	return resourcev1.ResourceSliceMaxDevices
}

// nodeSelection holds the fields that select the nodes on which devices can be used.
type nodeSelection struct {
	name     *string
	selector *corev1.NodeSelector
	all      *bool
}

// setFields returns the names of the fields that are set. perDevice is a slice's perDeviceNodeSelection, and nil for a
// device.
func (p nodeSelection) setFields(perDevice *bool) []string {
	var fields []string
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"`nodeName`", p.name != nil && *p.name != ""}, {"`nodeSelector`", p.selector != nil},
		{"`allNodes`", p.all != nil && *p.all}, {"`perDeviceNodeSelection`", perDevice != nil && *perDevice},
	} {
		if f.set {
			fields = append(fields, f.name)
		}
	}
	return fields
}

func (p nodeSelection) validate(path *field.Path, emptyNameMessage string, perDevice *bool) field.ErrorList {
	var errs field.ErrorList
	at := path.Child("nodeName")
	if p.name != nil && *p.name == "" {
		errs = append(errs, field.Invalid(at, "", emptyNameMessage))
	} else if p.name != nil {
		errs = append(errs, invalid(at, *p.name, apivalidation.NameIsDNSSubdomain(*p.name, false))...)
	}
	if p.selector != nil {
		errs = append(errs, podspec.ValidateNodeSelector(p.selector, path.Child("nodeSelector"))...)
	}
	for _, f := range []struct {
		name  string
		value *bool
	}{{"allNodes", p.all}, {"perDeviceNodeSelection", perDevice}} {
		if f.value != nil && !*f.value {
			errs = append(errs, field.Invalid(path.Child(f.name), false, "must be either unset or set to true"))
		}
	}
	return errs
}

func exactlyOne(set []string, path *field.Path, rule, several string) field.ErrorList {
	switch len(set) {
	case 0:
		return field.ErrorList{field.Required(path, rule)}
	case 1:
		return nil
	}
	return field.ErrorList{field.Invalid(path, fmt.Sprintf("{%s}", strings.Join(set, ", ")), rule+several)}
}

func validateCounterSet(s resourcev1.CounterSet, path *field.Path) field.ErrorList {
	return append(requireLabel(s.Name, path.Child("name")),
		validateCounters(s.Counters, resourcev1.ResourceSliceMaxCountersPerCounterSet, path.Child("counters"))...)
}

func requireLabel(name string, path *field.Path) field.ErrorList {
	if name == "" {
		return field.ErrorList{field.Required(path, "")}
	}
	return validateLabel(name, path)
}

func validateCounters(counters map[string]resourcev1.Counter, limit int, path *field.Path) field.ErrorList {
	switch {
	case len(counters) == 0:
		return field.ErrorList{field.Required(path, "")}
	case len(counters) > limit:
		return field.ErrorList{field.TooMany(path, len(counters), limit)}
	}
	var errs field.ErrorList
	for _, name := range sorted(counters) {
		errs = append(errs, validateLabel(name, path)...)
	}
	return errs
}
