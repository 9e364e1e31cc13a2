package kinds

import (
	"time"

	storagev1 "k8s.io/api/storage/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func csiStorageCapacity() *Kind {
	doc := storagev1.CSIStorageCapacity{}.SwaggerDoc()
	return &Kind{
		GVK:      storagev1.SchemeGroupVersion.WithKind("CSIStorageCapacity"),
		Resource: "csistoragecapacities", Singular: "csistoragecapacity",
		RequiresResourceVersion: true,
		Namespaced:              true,
		New:                     func() fsm.Value { return &storagev1.CSIStorageCapacity{} },
		NewList:                 func() runtime.Object { return &storagev1.CSIStorageCapacityList{} },
		Warnings:                warn(warnings.CSIStorageCapacity),
		Validate:                validateStorageCapacity,
		// The topology and the class identify what was measured, so they cannot change.
		ValidateUpdate: func(obj, before fsm.Value) field.ErrorList {
			c := obj.(*storagev1.CSIStorageCapacity)
			old := before.(*storagev1.CSIStorageCapacity)
			errs := apivalidation.ValidateImmutableField(c.NodeTopology, old.NodeTopology, field.NewPath("nodeTopology"))
			return append(errs, apivalidation.ValidateImmutableField(c.StorageClassName, old.StorageClassName, field.NewPath("storageClassName"))...)
		},
		Columns: []metav1.TableColumnDefinition{
			column("StorageClassName", "string", doc["storageClassName"]), column("Capacity", "string", doc["capacity"]),
		},
		Row: func(obj fsm.Value, _ time.Time) []any {
			c := obj.(*storagev1.CSIStorageCapacity)
			capacity := unset
			if c.Capacity != nil {
				capacity = c.Capacity.String()
			}
			return []any{c.StorageClassName, capacity}
		},
	}
}

func validateStorageCapacity(obj fsm.Value) field.ErrorList {
	c := obj.(*storagev1.CSIStorageCapacity)
	at := field.NewPath("capacity")
	errs := metav1validation.ValidateLabelSelector(c.NodeTopology, metav1validation.LabelSelectorValidationOptions{}, field.NewPath("nodeTopology"))
	errs = append(errs, invalid(field.NewPath("storageClassName"), c.StorageClassName, apivalidation.NameIsDNSSubdomain(c.StorageClassName, false))...)
	if c.Capacity != nil && c.Capacity.Sign() < 0 {
		errs = append(errs, field.Invalid(at, c.Capacity.String(), "must be greater than or equal to 0"))
	}
	return errs
}
