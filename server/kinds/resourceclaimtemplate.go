package kinds

import (
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/devices"
	"github.com/holt-project/holt/server/kinds/podspec"
)

func resourceClaimTemplate() *Kind {
	return &Kind{
		GVK:      resourcev1.SchemeGroupVersion.WithKind("ResourceClaimTemplate"),
		Resource: "resourceclaimtemplates", Singular: "resourceclaimtemplate",
		Namespaced: true,
		New:        func() fsm.Value { return &resourcev1.ResourceClaimTemplate{} },
		NewList:    func() runtime.Object { return &resourcev1.ResourceClaimTemplateList{} },
		Default:    func(obj fsm.Value) { devices.DefaultClaim(&obj.(*resourcev1.ResourceClaimTemplate).Spec.Spec) },
		Prepare:    func(obj, _ fsm.Value) { devices.DropFromClaim(&obj.(*resourcev1.ResourceClaimTemplate).Spec.Spec) },
		ValidateCreate: func(obj fsm.Value) field.ErrorList {
			spec := &obj.(*resourcev1.ResourceClaimTemplate).Spec
			path := field.NewPath("spec")
			errs := podspec.ValidateTemplateMeta(&spec.ObjectMeta, path.Child("metadata"))
			return append(errs, devices.ValidateClaim(&spec.Spec, path.Child("spec"))...)
		},
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*resourcev1.ResourceClaimTemplate).Spec,
				old.(*resourcev1.ResourceClaimTemplate).Spec, field.NewPath("spec"))
		},
		Columns: []metav1.TableColumnDefinition{ageColumn()},
		Row:     func(obj fsm.Value, now time.Time) []any { return []any{age(obj, now)} },
	}
}
