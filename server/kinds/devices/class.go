package devices

import (
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/internal/podrules"
)

// ValidateClass checks the spec of a DeviceClass.
func ValidateClass(spec *resourcev1.DeviceClassSpec, path *field.Path) field.ErrorList {
	errs := validateSelectors(spec.Selectors, path.Child("selectors"))
	errs = append(errs, each(spec.Config, resourcev1.DeviceConfigMaxSize, func(c resourcev1.DeviceClassConfiguration, path *field.Path) field.ErrorList {
		return validateConfiguration(&c.DeviceConfiguration, path)
	}, path.Child("config"))...)
	if name := spec.ExtendedResourceName; name != nil && !podrules.IsExtendedResource(corev1.ResourceName(*name)) {
		errs = append(errs, field.Invalid(path.Child("extendedResourceName"), *name, "must be a valid extended resource name"))
	}
	return errs
}
