package kinds

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/podspec"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func runtimeClass() *Kind {
	return &Kind{
		GVK:      nodev1.SchemeGroupVersion.WithKind("RuntimeClass"),
		Resource: "runtimeclasses", Singular: "runtimeclass",
		CreateOnUpdate:          true,
		RequiresResourceVersion: true,
		New:                     func() fsm.Value { return &nodev1.RuntimeClass{} },
		NewList:                 func() runtime.Object { return &nodev1.RuntimeClassList{} },
		Warnings:                warn(warnings.RuntimeClass),
		Validate:                validateRuntimeClass,
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*nodev1.RuntimeClass).Handler, old.(*nodev1.RuntimeClass).Handler, field.NewPath("handler"))
		},
		Columns: []metav1.TableColumnDefinition{
			column("Handler", "string", nodev1.RuntimeClass{}.SwaggerDoc()["handler"]), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			return []any{obj.(*nodev1.RuntimeClass).Handler, age(obj, now)}
		},
	}
}

func validateRuntimeClass(obj fsm.Value) field.ErrorList {
	c := obj.(*nodev1.RuntimeClass)
	at := field.NewPath("handler")
	var errs field.ErrorList
	if c.Handler == "" {
		errs = append(errs, field.Required(at, ""))
	} else {
		errs = append(errs, invalid(at, c.Handler, apivalidation.NameIsDNSLabel(c.Handler, false))...)
	}
	if c.Overhead != nil {
		limits := corev1.ResourceRequirements{Limits: c.Overhead.PodFixed}
		errs = append(errs, podspec.ValidateResources(&limits, field.NewPath("overhead"))...)
	}
	if c.Scheduling == nil {
		return errs
	}
	path := field.NewPath("scheduling")
	errs = append(errs, metav1validation.ValidateLabels(c.Scheduling.NodeSelector, path.Child("nodeSelector"))...)
	path = path.Child("tolerations")
	errs = append(errs, podspec.ValidateTolerations(c.Scheduling.Tolerations, path)...)
	seen := sets.New[corev1.Toleration]()
	for i, t := range c.Scheduling.Tolerations {
		t.TolerationSeconds = nil // tolerations that differ only in this field are duplicates
		if seen.Has(t) {
			errs = append(errs, field.Duplicate(path.Index(i), t))
		}
		seen.Insert(t)
	}
	return errs
}
