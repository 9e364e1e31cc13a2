package writepath

import (
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

var metadata = field.NewPath("metadata")

// ValidateCreate validates a new object, with its metadata.
func ValidateCreate(k *kinds.Kind, obj fsm.Value) error { return invalid(k, obj, createErrors(k, obj)) }

// ValidateDependent validates an object that a controller creates. Errors that its stored owner has too do not count.
func ValidateDependent(reg *kinds.Registry, view fsm.View, k *kinds.Kind, obj fsm.Value) error {
	return invalid(k, obj, reg.NotInherited(view, obj, createErrors(k, obj)))
}

func createErrors(k *kinds.Kind, obj fsm.Value) field.ErrorList {
	errs := newMetadataErrors(k, obj)
	if k.Validate != nil {
		errs = append(errs, k.Validate(obj)...)
	}
	if k.ValidateCreate != nil {
		errs = append(errs, k.ValidateCreate(obj)...)
	}
	return errs
}

// ValidateUpdate validates a changed object, with its metadata. Errors that the stored object has too do not count.
func ValidateUpdate(k *kinds.Kind, obj, old fsm.Value) error {
	errs := append(changedMetadataErrors(obj, old), k.AddedErrors(obj, old)...)
	if k.ValidateUpdate != nil {
		errs = append(errs, k.ValidateUpdate(obj, old)...)
	}
	return invalid(k, obj, errs)
}

// ValidateMetadata validates only the metadata. old is nil for a new object.
func ValidateMetadata(k *kinds.Kind, obj, old fsm.Value) error {
	if old == nil {
		return invalid(k, obj, newMetadataErrors(k, obj))
	}
	return invalid(k, obj, changedMetadataErrors(obj, old))
}

// ValidateSubresource returns the validation of an object that was changed through sub.
func ValidateSubresource(sub *kinds.Subresource) func(k *kinds.Kind, obj, old fsm.Value) error {
	if sub.Validate == nil {
		return ValidateMetadata
	}
	return func(k *kinds.Kind, obj, old fsm.Value) error {
		return invalid(k, obj, append(changedMetadataErrors(obj, old), sub.Validate(obj, old)...))
	}
}

func newMetadataErrors(k *kinds.Kind, obj fsm.Value) field.ErrorList {
	name := k.ValidateName
	if name == nil {
		name = apivalidation.NameIsDNSSubdomain
	}
	return apivalidation.ValidateObjectMetaAccessor(kinds.LimitedMeta(obj), k.Namespaced, name, metadata)
}

// changedMetadataErrors leaves out the errors that the stored object has already, and does not check the immutable name.
// Otherwise an object that an older release stored with invalid metadata could never lose its finalizers.
func changedMetadataErrors(obj, old fsm.Value) field.ErrorList {
	check := func(v fsm.Value) field.ErrorList {
		return append(apivalidation.ValidateObjectMetaAccessorUpdate(kinds.LimitedMeta(v), old, metadata),
			apivalidation.ValidateFinalizers(v.GetFinalizers(), metadata.Child("finalizers"))...)
	}
	errs := check(obj)
	if len(errs) == 0 {
		return nil
	}
	stored := map[string]bool{}
	for _, err := range check(old) {
		stored[err.Error()] = true
	}
	return slices.DeleteFunc(errs, func(err *field.Error) bool { return stored[err.Error()] })
}

func invalid(k *kinds.Kind, obj fsm.Value, errs field.ErrorList) error {
	if len(errs) == 0 {
		return nil
	}
	return apierrors.NewInvalid(k.GVK.GroupKind(), obj.GetName(), errs)
}
