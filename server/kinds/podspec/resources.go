package podspec

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/internal/podrules"
)

// plainResources are the resources without a prefix that a container may ask for.
var plainResources = sets.New(corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage)

// ValidateResources checks the requests and limits of a container.
func ValidateResources(r *corev1.ResourceRequirements, path *field.Path) field.ErrorList {
	if len(r.Limits)+len(r.Requests) == 0 {
		return nil
	}
	limits := path.Child("limits")
	requests := path.Child("requests")
	errs := validateQuantities(r.Limits, limits)
	errs = append(errs, validateQuantities(r.Requests, requests)...)
	errs = append(errs, validateHugePages(r, path)...)
	for _, name := range sortedNames(r.Requests) {
		request := r.Requests[name]
		limit, limited := r.Limits[name]
		if !limited {
			if !Overcommits(name) {
				errs = append(errs, field.Required(limits, "Limit must be set for non overcommitable resources"))
			}
			continue
		}
		if !Overcommits(name) && !request.Equal(limit) {
			errs = append(errs, field.Invalid(requests, request.String(), fmt.Sprintf("must be equal to %s limit of %s", name, limit.String())))
		} else if request.Cmp(limit) > 0 {
			errs = append(errs, field.Invalid(requests, request.String(),
				fmt.Sprintf("must be less than or equal to %s limit of %s", name, limit.String())))
		}
	}
	return errs
}

// validateHugePages checks only the limits, because a request of huge pages must equal its limit.
func validateHugePages(r *corev1.ResourceRequirements, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	pages := false
	for _, name := range sortedNames(r.Limits) {
		text, huge := strings.CutPrefix(string(name), corev1.ResourceHugePagesPrefix)
		if !huge {
			continue
		}
		pages = true
		limit := r.Limits[name]
		// ValidateResourceName reports a page size that cannot be parsed.
		if size, err := resource.ParseQuantity(text); err == nil && (size.Sign() <= 0 || limit.Value()%max(size.Value(), 1) != 0) {
			errs = append(errs, field.Invalid(path.Child("limits").Key(string(name)), limit.String(),
				fmt.Sprintf("%s is not positive integer multiple of %s", limit.String(), name)))
		}
	}
	if pages && !hasCompute(r.Limits) && !hasCompute(r.Requests) {
		errs = append(errs, field.Forbidden(path, "HugePages require cpu or memory"))
	}
	return errs
}

func hasCompute(list corev1.ResourceList) bool {
	_, cpu := list[corev1.ResourceCPU]
	_, memory := list[corev1.ResourceMemory]
	return cpu || memory
}

func validateQuantities(list corev1.ResourceList, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for _, name := range sortedNames(list) {
		at := path.Key(string(name))
		quantity := list[name]
		errs = append(errs, ValidateResourceName(name, at)...)
		if quantity.Sign() < 0 {
			errs = append(errs, field.Invalid(at, quantity.String(), "must be greater than or equal to 0"))
		}
		if !Overcommits(name) && !strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix) &&
			quantity.MilliValue()%1000 != 0 {
			errs = append(errs, field.Invalid(at, quantity.String(), "must be an integer"))
		}
	}
	return errs
}

// ValidateResourceName checks that a container may ask for a resource of this name.
func ValidateResourceName(name corev1.ResourceName, path *field.Path) field.ErrorList {
	errs := invalid(path, name, validation.IsQualifiedName(string(name)))
	if len(errs) > 0 || strings.Contains(string(name), "/") || plainResources.Has(name) {
		return errs
	}
	if size, pages := strings.CutPrefix(string(name), corev1.ResourceHugePagesPrefix); pages {
		if _, err := resource.ParseQuantity(size); err == nil {
			return nil
		}
	}
	return field.ErrorList{field.Invalid(path, name, "must be a standard resource for containers")}
}

// Overcommits reports whether a request for the resource may be lower than its limit. That is not allowed for huge pages
// and extended resources.
func Overcommits(name corev1.ResourceName) bool {
	domain, _, prefixed := strings.Cut(string(name), "/")
	native := !prefixed || domain == "kubernetes.io" || strings.HasSuffix(domain, ".kubernetes.io")
	return native && !strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix)
}

func sortedNames(list corev1.ResourceList) []corev1.ResourceName {
	names := make([]corev1.ResourceName, 0, len(list))
	for name := range list {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// validatePodResources checks the pod-level resources, and that they cover the containers' resources.
func validatePodResources(spec *corev1.PodSpec, path *field.Path) field.ErrorList {
	errs := ValidateResources(spec.Resources, path)
	errs = append(errs, validatePodLevel(spec.Resources.Limits, path.Child("limits"))...)
	errs = append(errs, validatePodLevel(spec.Resources.Requests, path.Child("requests"))...)
	errs = append(errs, forbid(path, "claims may not be set for Resources at pod-level", option{"claims", len(spec.Resources.Claims) > 0})...)
	sum := podrules.ContainerRequests(spec)
	for _, name := range sortedNames(spec.Resources.Requests) {
		podLevel := spec.Resources.Requests[name]
		needed := sum[name]
		if needed.Cmp(podLevel) > 0 {
			errs = append(errs, field.Invalid(path.Child("requests").Key(string(name)), podLevel.String(),
				fmt.Sprintf("must be greater than or equal to aggregate container requests of %s", needed.String())))
		}
	}
	for i := range spec.Containers {
		limits := spec.Containers[i].Resources.Limits
		for _, name := range sortedNames(limits) {
			limit := limits[name]
			if podLevel, limited := spec.Resources.Limits[name]; limited && limit.Cmp(podLevel) > 0 {
				errs = append(errs, field.Invalid(path.Child("containers").Index(i).Key(string(name)).Child("limits"), limit.String(),
					fmt.Sprintf("must be less than or equal to pod limits of %s", podLevel.String())))
			}
		}
	}
	return errs
}

func validatePodLevel(list corev1.ResourceList, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for _, name := range sortedNames(list) {
		if !podrules.IsPodLevelResource(name) {
			errs = append(errs, field.NotSupported(path.Key(string(name)), name, []string{"cpu", corev1.ResourceHugePagesPrefix, "memory"}))
		}
	}
	return errs
}
