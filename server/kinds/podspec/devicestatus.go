package podspec

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// ValidateDeviceStatus checks the claims and the health of devices in a pod's status against the pod's specification.
func ValidateDeviceStatus(spec *corev1.PodSpec, s *corev1.PodStatus, path *field.Path) field.ErrorList {
	errs := validateClaimStatuses(spec, s.ResourceClaimStatuses, path.Child("resourceClaimStatuses"))
	if s.ExtendedResourceClaimStatus != nil {
		errs = append(errs, validateExtendedClaim(spec, s.ExtendedResourceClaimStatus, path.Child("extendedResourceClaimStatus"))...)
	}
	for _, list := range []struct {
		name     string
		statuses []corev1.ContainerStatus
	}{{"containerStatuses", s.ContainerStatuses}, {"initContainerStatuses", s.InitContainerStatuses}} {
		for i := range list.statuses {
			for j, r := range list.statuses[i].AllocatedResourcesStatus {
				at := path.Child(list.name).Index(i).Child("allocatedResourcesStatus").Index(j)
				if c := containerNamed(spec, list.statuses[i].Name); c != nil {
					errs = append(errs, validateResourceStatusName(c, s.ExtendedResourceClaimStatus, r.Name, at.Child("name"))...)
				}
				errs = append(errs, validateHealth(r.Resources, at.Child("resources"))...)
			}
		}
	}
	for i := range s.EphemeralContainerStatuses {
		if len(s.EphemeralContainerStatuses[i].AllocatedResourcesStatus) > 0 {
			errs = append(errs, field.Forbidden(path.Child("ephemeralContainerStatuses").Index(i).Child("allocatedResourcesStatus"),
				"must not be specified in container status"))
		}
	}
	return errs
}

// containerNamed returns the container or init container, or nil.
func containerNamed(spec *corev1.PodSpec, name string) *corev1.Container {
	for _, list := range [][]corev1.Container{spec.Containers, spec.InitContainers} {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}

func validateClaimStatuses(spec *corev1.PodSpec, statuses []corev1.PodResourceClaimStatus, path *field.Path) (errs field.ErrorList) {
	seen := sets.New[string]()
	for i, s := range statuses {
		at := path.Index(i)
		if !slices.ContainsFunc(spec.ResourceClaims, func(c corev1.PodResourceClaim) bool { return c.Name == s.Name }) {
			errs = append(errs, field.Invalid(at.Child("name"), s.Name, "must match the name of an entry in `spec.resourceClaims`"))
		}
		if seen.Has(s.Name) {
			errs = append(errs, field.Duplicate(at.Child("name"), s.Name))
		}
		seen.Insert(s.Name)
		if name := s.ResourceClaimName; name != nil {
			errs = append(errs, invalid(at.Child("resourceClaimName"), *name, validation.IsDNS1123Subdomain(*name))...)
		}
	}
	return errs
}

func validateExtendedClaim(spec *corev1.PodSpec, s *corev1.PodExtendedResourceClaimStatus, path *field.Path) (errs field.ErrorList) {
	if len(s.RequestMappings) == 0 {
		errs = append(errs, field.Required(path.Child("requestMappings"), "at least one request mapping is required"))
	}
	seen := sets.New[corev1.ContainerExtendedResourceRequest]()
	for i, m := range s.RequestMappings {
		at := path.Child("requestMappings").Index(i)
		if c := containerNamed(spec, m.ContainerName); c == nil {
			errs = append(errs, field.Invalid(at.Child("containerName"), m.ContainerName,
				"must match the name of an entry in spec.initContainers.name or spec.containers.name"))
		} else if _, ok := c.Resources.Requests[corev1.ResourceName(m.ResourceName)]; !ok {
			errs = append(errs, field.Invalid(at.Child("resourceName"), m.ResourceName,
				"must match the extended resource name of an entry in spec.initContainers.resources.requests or spec.containers.resources.requests"))
		}
		errs = append(errs, invalid(path.Child("requestName"), m.RequestName, validation.IsDNS1123Label(m.RequestName))...)
		if seen.Has(m) {
			errs = append(errs, field.Duplicate(at.Child("containerName"), m.ContainerName))
		}
		seen.Insert(m)
	}
	if s.ResourceClaimName == "" {
		return append(errs, field.Required(path.Child("resourceClaimName"), ""))
	}
	return append(errs, invalid(path.Child("resourceClaimName"), s.ResourceClaimName, validation.IsDNS1123Subdomain(s.ResourceClaimName))...)
}

// validateResourceStatusName accepts a resource that the container requests, or "claim:" and one of its claims.
func validateResourceStatusName(c *corev1.Container, extended *corev1.PodExtendedResourceClaimStatus, name corev1.ResourceName,
	path *field.Path) field.ErrorList {
	rest, isClaim := strings.CutPrefix(string(name), "claim:")
	claim, request, _ := strings.Cut(rest, "/")
	_, requested := c.Resources.Requests[name]
	switch {
	case !isClaim && !requested:
		return field.ErrorList{field.Invalid(path, name, "must match one of the container's resource requests")}
	case !isClaim, slices.Contains(c.Resources.Claims, corev1.ResourceClaim{Name: claim, Request: request}):
		return nil
	case extended != nil && extended.ResourceClaimName == claim && slices.ContainsFunc(extended.RequestMappings,
		func(m corev1.ContainerExtendedResourceRequest) bool {
			return m.ContainerName == c.Name && m.RequestName == request
		}):
		return nil
	}
	return field.ErrorList{field.Invalid(path, name, "must match one of the container's resource claims as 'claim:<claimName>/<requestName>' "+
		"when container.resources.claims[*].request is set or 'claim:<claimName>' when it is empty")}
}

func validateHealth(devices []corev1.ResourceHealth, path *field.Path) (errs field.ErrorList) {
	seen := sets.New[corev1.ResourceID]()
	for i, d := range devices {
		at := path.Index(i)
		errs = append(errs, oneOf(at.Child("health"), d.Health,
			corev1.ResourceHealthStatusHealthy, corev1.ResourceHealthStatusUnhealthy, corev1.ResourceHealthStatusUnknown)...)
		switch {
		case d.Message == nil:
		case *d.Message == "":
			errs = append(errs, field.Required(at.Child("message"), "must be non-empty if specified"))
		case len(*d.Message) > corev1.ResourceHealthMessageMaxLength:
			errs = append(errs, field.TooLong(at.Child("message"), "", corev1.ResourceHealthMessageMaxLength))
		}
		if seen.Has(d.ResourceID) {
			errs = append(errs, field.Duplicate(at.Child("resourceID"), d.ResourceID))
		}
		seen.Insert(d.ResourceID)
	}
	return errs
}
