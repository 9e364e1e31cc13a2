package podspec

import (
	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// validateDevices checks a pod's spec.resourceClaims, and returns the names that its containers may refer to.
func validateDevices(claims []corev1.PodResourceClaim, path *field.Path) (sets.Set[string], field.ErrorList) {
	var errs field.ErrorList
	names := sets.New[string]()
	for i, c := range claims {
		at := path.Index(i)
		switch {
		case c.Name == "":
			errs = append(errs, field.Required(at.Child("name"), ""))
		case names.Has(c.Name):
			errs = append(errs, field.Duplicate(at.Child("name"), c.Name))
		default:
			errs = append(errs, invalid(at.Child("name"), c.Name, validation.IsDNS1123Label(c.Name))...)
			names.Insert(c.Name)
		}
		switch {
		case c.ResourceClaimName != nil && c.ResourceClaimTemplateName != nil:
			errs = append(errs, field.Invalid(at, c, "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"))
		case c.ResourceClaimName == nil && c.ResourceClaimTemplateName == nil:
			errs = append(errs, field.Invalid(at, c, "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"))
		}
		for name, value := range map[string]*string{"resourceClaimName": c.ResourceClaimName, "resourceClaimTemplateName": c.ResourceClaimTemplateName} {
			if value != nil {
				errs = append(errs, invalid(at.Child(name), *value, apivalidation.NameIsDNSSubdomain(*value, false))...)
			}
		}
	}
	return names, errs
}

// validateContainerClaims checks a container's references to the pod's resource claims. Each refers to a whole claim, or
// to one of its requests.
func validateContainerClaims(claims []corev1.ResourceClaim, known sets.Set[string], path *field.Path) field.ErrorList {
	var errs field.ErrorList
	wholeClaims := sets.New[string]()
	seenEntries := sets.New[corev1.ResourceClaim]()
	seenNames := sets.New[string]()
	for i, c := range claims {
		at := path.Index(i)
		if c.Name == "" {
			errs = append(errs, field.Required(at, ""))
			continue
		}
		if c.Request != "" {
			errs = append(errs, invalid(at.Child("request"), c.Request, validation.IsDNS1123Label(c.Request))...)
		}
		coversEarlierEntry := c.Request == "" && seenNames.Has(c.Name)
		if wholeClaims.Has(c.Name) || seenEntries.Has(c) || coversEarlierEntry {
			errs = append(errs, field.Duplicate(at, c.Name))
		}
		seenEntries.Insert(c)
		seenNames.Insert(c.Name)
		if c.Request == "" {
			wholeClaims.Insert(c.Name)
		}
		if !known.Has(c.Name) {
			unknown := field.NotFound(at, c.Name)
			unknown.Detail = "must be one of the names in pod.spec.resourceClaims"
			if len(known) == 0 {
				unknown.Detail += " which is empty"
			}
			errs = append(errs, unknown)
		}
	}
	return errs
}
