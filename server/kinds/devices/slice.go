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

// DropFromSlice empties the fields of features that are off.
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

// DefaultTaints says since when the taints of a slice's devices are there, if they do not: as before, or since added.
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
			DefaultTaint(&d.Taints[j], since[key{d.Name, d.Taints[j].Key, d.Taints[j].Effect}])
			DefaultTaint(&d.Taints[j], added)
		}
	}
}

// ValidateSlice checks what a driver publishes.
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
	places := place{name: spec.NodeName, selector: spec.NodeSelector, all: spec.AllNodes}
	each := spec.PerDeviceNodeSelection
	errs = append(errs, places.validate(path, "must be either unset or set to a non-empty string", each)...)
	if s := spec.NodeSelector; s != nil && len(s.NodeSelectorTerms) != 1 {
		errs = append(errs, field.Invalid(path.Child("nodeSelector", "nodeSelectorTerms"), s.NodeSelectorTerms, "must have exactly one node selector term"))
	}
	errs = append(errs, exactlyOne(places.said(each), path, "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required", ", but multiple fields are set")...)
	if spec.SharedCounters != nil && spec.Devices != nil {
		errs = append(errs, field.Invalid(path, "", "only one of `sharedCounters` or `devices` is allowed"))
	}
	errs = append(errs, eachOnce(spec.Devices, maxDevices(spec), func(d resourcev1.Device, path *field.Path) field.ErrorList {
		return validateDevice(&d, each != nil && *each, path)
	}, func(d resourcev1.Device) string { return d.Name }, path.Child("devices"))...)
	return append(errs, eachOnce(spec.SharedCounters, resourcev1.ResourceSliceMaxCounterSets, validateCounterSet,
		func(s resourcev1.CounterSet) string { return s.Name }, path.Child("sharedCounters"))...)
}

// ValidateSliceUpdate keeps whose devices they are.
func ValidateSliceUpdate(spec, old *resourcev1.ResourceSliceSpec, path *field.Path) field.ErrorList {
	errs := apivalidation.ValidateImmutableField(spec.Pool.Name, old.Pool.Name, path.Child("pool", "name"))
	errs = append(errs, apivalidation.ValidateImmutableField(spec.Driver, old.Driver, path.Child("driver"))...)
	return append(errs, apivalidation.ValidateImmutableField(spec.NodeName, old.NodeName, path.Child("nodeName"))...)
}

// maxDevices is lower for slices whose devices take more room.
func maxDevices(spec *resourcev1.ResourceSliceSpec) int {
	for i := range spec.Devices {
		if len(spec.Devices[i].Taints)+len(spec.Devices[i].ConsumesCounters) > 0 {
			return resourcev1.ResourceSliceMaxDevicesWithAdvancedFeatures
		}
	}
	return resourcev1.ResourceSliceMaxDevices
}

// place says on which nodes devices can be used.
type place struct {
	name     *string
	selector *corev1.NodeSelector
	all      *bool
}

// said lists the fields that say it. each, which only slices have, leaves it to the devices.
func (p place) said(each *bool) []string {
	var fields []string
	for _, f := range []struct {
		name string
		said bool
	}{
		{"`nodeName`", p.name != nil && *p.name != ""}, {"`nodeSelector`", p.selector != nil},
		{"`allNodes`", p.all != nil && *p.all}, {"`perDeviceNodeSelection`", each != nil && *each},
	} {
		if f.said {
			fields = append(fields, f.name)
		}
	}
	return fields
}

func (p place) validate(path *field.Path, nameless string, each *bool) field.ErrorList {
	var errs field.ErrorList
	at := path.Child("nodeName")
	if p.name != nil && *p.name == "" {
		errs = append(errs, field.Invalid(at, "", nameless))
	} else if p.name != nil {
		errs = append(errs, invalid(at, *p.name, apivalidation.NameIsDNSSubdomain(*p.name, false))...)
	}
	if p.selector != nil {
		errs = append(errs, podspec.ValidateNodeSelector(p.selector, path.Child("nodeSelector"))...)
	}
	for _, f := range []struct {
		name  string
		value *bool
	}{{"allNodes", p.all}, {"perDeviceNodeSelection", each}} {
		if f.value != nil && !*f.value {
			errs = append(errs, field.Invalid(path.Child(f.name), false, "must be either unset or set to true"))
		}
	}
	return errs
}

func exactlyOne(said []string, path *field.Path, rule, several string) field.ErrorList {
	switch len(said) {
	case 0:
		return field.ErrorList{field.Required(path, rule)}
	case 1:
		return nil
	}
	return field.ErrorList{field.Invalid(path, fmt.Sprintf("{%s}", strings.Join(said, ", ")), rule+several)}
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
