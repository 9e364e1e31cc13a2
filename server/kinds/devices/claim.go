package devices

import (
	"fmt"
	"strings"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// DefaultClaim sets the defaults of a claim. A request asks for exactly one device unless it says otherwise.
func DefaultClaim(spec *resourcev1.ResourceClaimSpec) {
	for i := range spec.Devices.Requests {
		r := &spec.Devices.Requests[i]
		if r.Exactly != nil {
			defaultAmount(&r.Exactly.AllocationMode, &r.Exactly.Count)
			DefaultTolerations(r.Exactly.Tolerations)
		}
		for j := range r.FirstAvailable {
			defaultAmount(&r.FirstAvailable[j].AllocationMode, &r.FirstAvailable[j].Count)
			DefaultTolerations(r.FirstAvailable[j].Tolerations)
		}
	}
}

func defaultAmount(mode *resourcev1.DeviceAllocationMode, count *int64) {
	if *mode == "" {
		*mode = resourcev1.DeviceAllocationModeExactCount
	}
	if *mode == resourcev1.DeviceAllocationModeExactCount && *count == 0 {
		*count = 1
	}
}

// DropFromClaim clears the fields of disabled features.
func DropFromClaim(spec *resourcev1.ResourceClaimSpec) {
	for i := range spec.Devices.Requests {
		r := &spec.Devices.Requests[i]
		if r.Exactly != nil {
			r.Exactly.DerivedAttributes = nil
		}
		for j := range r.FirstAvailable {
			r.FirstAvailable[j].DerivedAttributes = nil
		}
	}
}

// ValidateClaim checks the spec of a ResourceClaim.
func ValidateClaim(spec *resourcev1.ResourceClaimSpec, path *field.Path) field.ErrorList {
	claim := &spec.Devices
	at := path.Child("devices")
	names := requestsOf(claim)
	errs := eachOnce(claim.Requests, resourcev1.DeviceRequestsMaxSize, validateRequest,
		func(r resourcev1.DeviceRequest) string { return r.Name }, at.Child("requests"))
	errs = append(errs, each(claim.Constraints, resourcev1.DeviceConstraintsMaxSize, names.validateConstraint, at.Child("constraints"))...)
	return append(errs, each(claim.Config, resourcev1.DeviceConfigMaxSize, func(c resourcev1.DeviceClaimConfiguration, path *field.Path) field.ErrorList {
		return append(names.validateAll(c.Requests, path.Child("requests")), validateConfiguration(&c.DeviceConfiguration, path)...)
	}, at.Child("config"))...)
}

// requests maps the name of each request in a claim to the names of its subrequests.
type requests map[string]sets.Set[string]

func requestsOf(claim *resourcev1.DeviceClaim) requests {
	names := requests{}
	for _, r := range claim.Requests {
		names[r.Name] = sets.New[string]()
		for _, alternative := range r.FirstAvailable {
			names[r.Name].Insert(alternative.Name)
		}
	}
	return names
}

func (r requests) validateAll(names []string, path *field.Path) field.ErrorList {
	return eachOnce(names, resourcev1.DeviceRequestsMaxSize, r.validateName, itself, path)
}

// validateName checks a reference of the form "request" or "request/subrequest".
func (r requests) validateName(name string, path *field.Path) field.ErrorList {
	const unknown = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
	parts := strings.Split(name, "/")
	if len(parts) > 2 {
		return field.ErrorList{field.Invalid(path, name, unknown)}
	}
	var errs field.ErrorList
	for _, part := range parts {
		errs = append(errs, validateLabel(part, path)...)
	}
	alternatives, found := r[parts[0]]
	unknownSubrequest := len(parts) == 2 && !alternatives.Has(parts[1])
	if !found || unknownSubrequest {
		errs = append(errs, field.Invalid(path, name, unknown))
	}
	return errs
}

func (r requests) validateConstraint(c resourcev1.DeviceConstraint, path *field.Path) field.ErrorList {
	const one = "exactly one of \"matchAttribute\" or \"distinctAttribute\" is required, but multiple fields are set"
	errs := r.validateAll(c.Requests, path.Child("requests"))
	switch {
	case c.MatchAttribute != nil && c.DistinctAttribute != nil:
		return append(errs, field.Invalid(path, "", one))
	case c.MatchAttribute != nil:
		return append(errs, validateFullyQualified(*c.MatchAttribute, path.Child("matchAttribute"))...)
	case c.DistinctAttribute != nil:
		return append(errs, validateFullyQualified(*c.DistinctAttribute, path.Child("distinctAttribute"))...)
	}
	return append(errs, field.Required(path, one))
}

func validateRequest(r resourcev1.DeviceRequest, path *field.Path) field.ErrorList {
	errs := validateLabel(r.Name, path.Child("name"))
	const one = "exactly one of `exactly` or `firstAvailable` is required"
	switch {
	case r.Exactly == nil && len(r.FirstAvailable) == 0:
		return append(errs, field.Required(path, one))
	case r.Exactly != nil && len(r.FirstAvailable) > 0:
		return append(errs, field.Invalid(path, nil, one+", but multiple fields are set"))
	case r.Exactly != nil:
		e := r.Exactly
		request := deviceRequest{e.DeviceClassName, e.Selectors, e.AllocationMode, e.Count, e.Tolerations, e.Capacity}
		return append(errs, request.validate(path.Child("exactly"))...)
	}
	nameOf := func(s resourcev1.DeviceSubRequest) string { return s.Name }
	return append(errs, eachOnce(r.FirstAvailable, resourcev1.FirstAvailableDeviceRequestMaxSize, validateSubRequest, nameOf,
		path.Child("firstAvailable"))...)
}

func validateSubRequest(s resourcev1.DeviceSubRequest, path *field.Path) field.ErrorList {
	errs := validateLabel(s.Name, path.Child("name"))
	request := deviceRequest{s.DeviceClassName, s.Selectors, s.AllocationMode, s.Count, s.Tolerations, s.Capacity}
	return append(errs, request.validate(path)...)
}

// deviceRequest holds the fields that an exact request and a subrequest have in common.
type deviceRequest struct {
	class       string
	selectors   []resourcev1.DeviceSelector
	mode        resourcev1.DeviceAllocationMode
	count       int64
	tolerations []resourcev1.DeviceToleration
	capacity    *resourcev1.CapacityRequirements
}

func (w deviceRequest) validate(path *field.Path) field.ErrorList {
	const (
		all   = resourcev1.DeviceAllocationModeAll
		exact = resourcev1.DeviceAllocationModeExactCount
	)
	var errs field.ErrorList
	if w.class == "" {
		errs = append(errs, field.Required(path.Child("deviceClassName"), ""))
	} else {
		errs = append(errs, invalid(path.Child("deviceClassName"), w.class, validation.IsDNS1123Subdomain(w.class))...)
	}
	errs = append(errs, validateSelectors(w.selectors, path.Child("selectors"))...)
	at := path.Child("count")
	switch {
	case w.mode == all && w.count != 0:
		errs = append(errs, field.Invalid(at, w.count, fmt.Sprintf("must not be specified when allocationMode is '%s'", w.mode)))
	case w.mode == exact && w.count <= 0:
		errs = append(errs, field.Invalid(at, w.count, "must be greater than zero"))
	}
	errs = append(errs, oneOf(path.Child("allocationMode"), w.mode, all, exact)...)
	errs = append(errs, validateTolerations(w.tolerations, path.Child("tolerations"))...)
	if w.capacity == nil {
		return errs
	}
	for _, name := range sorted(w.capacity.Requests) {
		errs = append(errs, validateQualified(string(name), path.Child("capacity", "requests"))...)
	}
	return errs
}

func validateSelectors(selectors []resourcev1.DeviceSelector, path *field.Path) field.ErrorList {
	return each(selectors, resourcev1.DeviceSelectorsMaxSize, func(s resourcev1.DeviceSelector, path *field.Path) field.ErrorList {
		at := path.Child("cel")
		switch {
		case s.CEL == nil:
			return field.ErrorList{field.Required(at, "")}
		case s.CEL.Expression == "":
			return field.ErrorList{field.Required(at.Child("expression"), "")}
		case len(s.CEL.Expression) > resourcev1.CELSelectorExpressionMaxLength:
			return field.ErrorList{field.TooLong(at.Child("expression"), "", resourcev1.CELSelectorExpressionMaxLength)}
		}
		return nil
	}, path)
}

func validateConfiguration(c *resourcev1.DeviceConfiguration, path *field.Path) field.ErrorList {
	at := path.Child("opaque")
	if c.Opaque == nil {
		return field.ErrorList{field.Required(at, "")}
	}
	return append(validateDriver(c.Opaque.Driver, at.Child("driver")),
		validateJSON(c.Opaque.Parameters, resourcev1.OpaqueParametersMaxLength, at.Child("parameters"))...)
}
