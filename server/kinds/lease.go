package kinds

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

func lease() *Kind {
	return &Kind{
		GVK:      coordinationv1.SchemeGroupVersion.WithKind("Lease"),
		Resource: "leases", Singular: "lease",
		CreateOnUpdate:          true,
		RequiresResourceVersion: true,
		Namespaced:              true,
		New:                     func() fsm.Value { return &coordinationv1.Lease{} },
		NewList:                 func() runtime.Object { return &coordinationv1.LeaseList{} },
		Validate:                validateLease,
		Columns: []metav1.TableColumnDefinition{
			column("Holder", "string", coordinationv1.LeaseSpec{}.SwaggerDoc()["holderIdentity"]), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			holder := ""
			if identity := obj.(*coordinationv1.Lease).Spec.HolderIdentity; identity != nil {
				holder = *identity
			}
			return []any{holder, age(obj, now)}
		},
	}
}

func validateLease(obj fsm.Value) field.ErrorList {
	spec := &obj.(*coordinationv1.Lease).Spec
	path := field.NewPath("spec")
	var errs field.ErrorList
	if seconds := spec.LeaseDurationSeconds; seconds != nil && *seconds <= 0 {
		errs = append(errs, field.Invalid(path.Child("leaseDurationSeconds"), *seconds, "must be greater than 0"))
	}
	if n := spec.LeaseTransitions; n != nil && *n < 0 {
		errs = append(errs, field.Invalid(path.Child("leaseTransitions"), *n, "must be greater than or equal to 0"))
	}
	return errs
}
