package kinds

import (
	"cmp"
	"strconv"
	"time"

	storagemigrationv1 "k8s.io/api/storagemigration/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

func storageVersionMigration() *Kind {
	type migration = storagemigrationv1.StorageVersionMigration
	gvk := storagemigrationv1.SchemeGroupVersion.WithKind("StorageVersionMigration")
	newBody := func() fsm.Value { return &migration{} }
	return &Kind{
		GVK:      gvk,
		Resource: "storageversionmigrations", Singular: "storageversionmigration",
		RequiresResourceVersion: true,
		New:                     newBody,
		NewList:                 func() runtime.Object { return &storagemigrationv1.StorageVersionMigrationList{} },
		Prepare: preparer[*migration]{
			initStatus: func(m *migration) { m.Status = storagemigrationv1.StorageVersionMigrationStatus{} },
			keepStatus: func(m, old *migration) { m.Status = old.Status },
		}.prepare,
		Validate: validateMigration,
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*migration).Spec, old.(*migration).Spec, field.NewPath("spec"))
		},
		Subresources: map[string]Subresource{"status": statusOnlySubresource(gvk, newBody, takeMigrationStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("Resource", "string", "The resource to migrate."), column("Status", "string", "Running, Succeeded or Failed."),
		},
		Row: func(obj fsm.Value, _ time.Time) []any {
			m := obj.(*migration)
			state := "Unknown"
			for _, condition := range []string{"Running", "Succeeded", "Failed"} {
				if meta.IsStatusConditionTrue(m.Status.Conditions, condition) {
					state = condition
				}
			}
			return []any{m.Spec.Resource.String(), state}
		},
	}
}

func validateMigration(obj fsm.Value) field.ErrorList {
	r := obj.(*storagemigrationv1.StorageVersionMigration).Spec.Resource
	path := field.NewPath("spec", "resource")
	if r.Resource == "" {
		return field.ErrorList{field.Required(path.Child("resource"), "resource is required to be set")}
	}
	errs := invalid(path.Child("resource"), r.Resource, validation.IsDNS1035Label(r.Resource))
	if r.Group != "" {
		errs = append(errs, invalid(path.Child("group"), r.Group, validation.IsDNS1123Subdomain(r.Group))...)
	}
	return errs
}

// takeMigrationStatus keeps the resource version and the outcome, once they are set.
func takeMigrationStatus(m, body *storagemigrationv1.StorageVersionMigration) field.ErrorList {
	old := m.Status
	m.Status = *body.Status.DeepCopy()
	s := &m.Status
	conditions := field.NewPath("status", "conditions")
	version := field.NewPath("status", "resourceVersion")
	errs := metav1validation.ValidateConditions(s.Conditions, conditions)
	if old.ResourceVersion != "" {
		errs = append(errs, apivalidation.ValidateImmutableField(s.ResourceVersion, old.ResourceVersion, version)...)
	} else if _, err := strconv.ParseUint(cmp.Or(s.ResourceVersion, "0"), 10, 64); err != nil {
		errs = append(errs, field.Invalid(version, s.ResourceVersion, "must be a decimal number"))
	}
	outcomes := 0
	for _, outcome := range []string{"Succeeded", "Failed"} {
		if meta.IsStatusConditionTrue(s.Conditions, outcome) {
			outcomes++
		} else if meta.IsStatusConditionTrue(old.Conditions, outcome) {
			errs = append(errs, field.Invalid(conditions, field.OmitValueType{}, outcome+" condition cannot be set to false once it is true"))
		}
	}
	if outcomes > 1 {
		errs = append(errs, field.Invalid(conditions, field.OmitValueType{}, "Both success and failed conditions cannot be true at the same time"))
	}
	return errs
}
