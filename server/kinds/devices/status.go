package devices

import (
	"fmt"
	"slices"

	"github.com/google/uuid"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/kinds/podspec"
)

// device identifies an allocated device, or a share of one.
type device struct{ driver, pool, name, share string }

func (d device) String() string {
	text := d.driver + "/" + d.pool + "/" + d.name
	if d.share != "" {
		text += "/" + d.share
	}
	return text
}

func allocated(a *resourcev1.AllocationResult) sets.Set[device] {
	all := sets.New[device]()
	if a == nil {
		return all
	}
	for _, r := range a.Devices.Results {
		all.Insert(device{r.Driver, r.Pool, r.Device, string(valueOf(r.ShareID))})
	}
	return all
}

func reported(s resourcev1.AllocatedDeviceStatus) device {
	return device{s.Driver, s.Pool, s.Device, valueOf(s.ShareID)}
}

func valueOf[T ~string](s *T) T {
	if s == nil {
		return ""
	}
	return *s
}

// DropFromStatus clears the fields of disabled features. It also removes the status of each device that was allocated in
// old and has since been deallocated.
func DropFromStatus(status, old *resourcev1.ResourceClaimStatus) {
	if status.Allocation != nil {
		for i := range status.Allocation.Devices.Results {
			status.Allocation.Devices.Results[i].SkipNodeOperations = nil
		}
	}
	deallocated := allocated(old.Allocation).Difference(allocated(status.Allocation))
	var kept []resourcev1.AllocatedDeviceStatus
	for _, s := range status.Devices {
		if !deallocated.Has(reported(s)) {
			kept = append(kept, s)
		}
	}
	status.Devices = kept
}

// ValidateStatus checks the status of a claim against its spec and its previous status. A claim that is being deleted
// cannot get new consumers.
func ValidateStatus(claim *resourcev1.ResourceClaim, old *resourcev1.ResourceClaimStatus, path *field.Path) field.ErrorList {
	status := &claim.Status
	names := requestsOf(&claim.Spec.Devices)
	at := path.Child("reservedFor")
	errs := eachOnce(status.ReservedFor, resourcev1.ResourceClaimReservedForMaxSize, validateConsumer,
		func(r resourcev1.ResourceClaimConsumerReference) types.UID { return r.UID }, at)
	allocatedDevices := allocated(status.Allocation)
	errs = append(errs, eachOnce(status.Devices, resourcev1.AllocationResultsMaxSize,
		func(s resourcev1.AllocatedDeviceStatus, path *field.Path) field.ErrorList {
			return validateReported(&s, allocatedDevices, path)
		},
		reported, path.Child("devices"))...)
	switch {
	case len(status.ReservedFor) > 0 && status.Allocation == nil:
		errs = append(errs, field.Forbidden(at, "may not be specified when `allocated` is not set"))
	case claim.DeletionTimestamp != nil && !sets.New(old.ReservedFor...).HasAll(status.ReservedFor...):
		errs = append(errs, field.Forbidden(at, "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"))
	}
	switch at := path.Child("allocation"); {
	case status.Allocation == nil:
		return errs
	case old.Allocation == nil:
		return append(errs, names.validateAllocation(status.Allocation, at)...)
	case !equality.Semantic.DeepEqual(status.Allocation, old.Allocation):
		return append(errs, field.Invalid(at, status.Allocation, apivalidation.FieldImmutableErrorMsg))
	}
	return errs
}

func validateConsumer(r resourcev1.ResourceClaimConsumerReference, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for _, part := range []struct{ name, value string }{{"resource", r.Resource}, {"name", r.Name}, {"uid", string(r.UID)}} {
		if part.value == "" {
			errs = append(errs, field.Required(path.Child(part.name), ""))
		}
	}
	return errs
}

func (r requests) validateAllocation(a *resourcev1.AllocationResult, path *field.Path) field.ErrorList {
	at := path.Child("devices")
	errs := each(a.Devices.Results, resourcev1.AllocationResultsMaxSize, r.validateResult, at.Child("results"))
	errs = append(errs, each(a.Devices.Config, 2*resourcev1.DeviceConfigMaxSize,
		func(c resourcev1.DeviceAllocationConfiguration, path *field.Path) field.ErrorList {
			errs := required(path.Child("source"), c.Source, resourcev1.AllocationConfigSourceClaim, resourcev1.AllocationConfigSourceClass)
			errs = append(errs, r.validateAll(c.Requests, path.Child("requests"))...)
			return append(errs, validateConfiguration(&c.DeviceConfiguration, path)...)
		}, at.Child("config"))...)
	if a.NodeSelector != nil {
		errs = append(errs, podspec.ValidateNodeSelector(a.NodeSelector, path.Child("nodeSelector"))...)
	}
	return errs
}

func (r requests) validateResult(d resourcev1.DeviceRequestAllocationResult, path *field.Path) field.ErrorList {
	errs := r.validateName(d.Request, path.Child("request"))
	errs = append(errs, validateDriver(d.Driver, path.Child("driver"))...)
	errs = append(errs, validatePool(d.Pool, path.Child("pool"))...)
	errs = append(errs, validateLabel(d.Device, path.Child("device"))...)
	errs = append(errs, validateBinding(d.BindingConditions, d.BindingFailureConditions, path)...)
	errs = append(errs, validateTolerations(d.Tolerations, path.Child("tolerations"))...)
	return append(errs, validateShare(valueOf(d.ShareID), path.Child("shareID"))...)
}

func validateShare[T ~string](id T, path *field.Path) field.ErrorList {
	if id == "" {
		return nil
	}
	parsed, err := uuid.Parse(string(id))
	switch {
	case err != nil:
		return field.ErrorList{field.Invalid(path, id, fmt.Sprintf("error validating uid: %v", err))}
	case parsed.String() != string(id):
		return field.ErrorList{field.Invalid(path, id, "uid must be in RFC 4122 normalized form, "+
			"`xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with lowercase hexadecimal characters")}
	}
	return nil
}

func validateReported(s *resourcev1.AllocatedDeviceStatus, allocatedDevices sets.Set[device], path *field.Path) field.ErrorList {
	errs := validateDriver(s.Driver, path.Child("driver"))
	errs = append(errs, validatePool(s.Pool, path.Child("pool"))...)
	errs = append(errs, validateLabel(s.Device, path.Child("device"))...)
	errs = append(errs, validateShare(valueOf(s.ShareID), path.Child("shareID"))...)
	if d := reported(*s); !allocatedDevices.Has(d) {
		errs = append(errs, field.Invalid(path, d.String(), "must be an allocated device in the claim"))
	}
	at := path.Child("conditions")
	if len(s.Conditions) > resourcev1.AllocatedDeviceStatusMaxConditions {
		errs = append(errs, field.TooMany(at, len(s.Conditions), resourcev1.AllocatedDeviceStatusMaxConditions))
	}
	errs = append(errs, metav1validation.ValidateConditions(s.Conditions, at)...)
	if s.Data != nil && len(s.Data.Raw) > 0 {
		errs = append(errs, validateJSON(*s.Data, resourcev1.AllocatedDeviceStatusDataMaxLength, path.Child("data"))...)
	}
	return append(errs, validateNetwork(s.NetworkData, path.Child("networkData"))...)
}

func validateNetwork(n *resourcev1.NetworkDeviceData, path *field.Path) field.ErrorList {
	if n == nil {
		return nil
	}
	var errs field.ErrorList
	if limit := resourcev1.NetworkDeviceDataInterfaceNameMaxLength; len(n.InterfaceName) > limit {
		errs = append(errs, field.TooLong(path.Child("interfaceName"), "", limit))
	}
	if limit := resourcev1.NetworkDeviceDataHardwareAddressMaxLength; len(n.HardwareAddress) > limit {
		errs = append(errs, field.TooLong(path.Child("hardwareAddress"), "", limit))
	}
	return append(errs, eachOnce(n.IPs, resourcev1.NetworkDeviceDataMaxIPs, func(address string, path *field.Path) field.ErrorList {
		return validation.IsValidInterfaceAddress(path, address)
	}, itself, path.Child("ips"))...)
}

// validateBinding checks the conditions that a device must reach before its pod is bound. Binding conditions and failure
// conditions must be set together.
func validateBinding(conditions, failures []string, path *field.Path) field.ErrorList {
	at := path.Child("bindingConditions")
	failed := path.Child("bindingFailureConditions")
	errs := eachOnce(conditions, resourcev1.BindingConditionsMaxSize, metav1validation.ValidateLabelName, itself, at)
	errs = append(errs, eachOnce(failures, resourcev1.BindingFailureConditionsMaxSize, metav1validation.ValidateLabelName, itself, failed)...)
	for i, name := range failures {
		if slices.Contains(conditions, name) {
			errs = append(errs, field.Invalid(failed.Index(i), name, "bindingFailureConditions must not overlap with bindingConditions"))
		}
	}
	switch {
	case len(conditions) == 0 && len(failures) > 0:
		errs = append(errs, field.Invalid(at, conditions, "bindingConditions are required to use bindingFailureConditions"))
	case len(failures) == 0 && len(conditions) > 0:
		errs = append(errs, field.Invalid(failed, failures, "bindingFailureConditions are required to use bindingConditions"))
	}
	return errs
}
