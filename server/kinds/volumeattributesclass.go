package kinds

import (
	"maps"
	"time"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

func volumeAttributesClass() *Kind {
	return &Kind{
		GVK:      storagev1.SchemeGroupVersion.WithKind("VolumeAttributesClass"),
		Resource: "volumeattributesclasses", Singular: "volumeattributesclass", ShortNames: []string{"vac"},
		New:            func() fsm.Value { return &storagev1.VolumeAttributesClass{} },
		NewList:        func() runtime.Object { return &storagev1.VolumeAttributesClassList{} },
		Validate:       validateAttributesClassObject,
		ValidateUpdate: validateAttributesClassUpdate,
		Columns: []metav1.TableColumnDefinition{
			column("DriverName", "string", storagev1.VolumeAttributesClass{}.SwaggerDoc()["driverName"]), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			return []any{obj.(*storagev1.VolumeAttributesClass).DriverName, age(obj, now)}
		},
	}
}

func validateAttributesClassObject(obj fsm.Value) field.ErrorList {
	c := obj.(*storagev1.VolumeAttributesClass)
	at := field.NewPath("parameters")
	errs := validateProvisioner(c.DriverName, field.NewPath("driverName"))
	errs = append(errs, validateParameters(c.Parameters, at)...)
	if len(c.Parameters) == 0 {
		errs = append(errs, field.Required(at, "must contain at least one key/value pair"))
	}
	return errs
}

func validateAttributesClassUpdate(obj, before fsm.Value) field.ErrorList {
	c := obj.(*storagev1.VolumeAttributesClass)
	old := before.(*storagev1.VolumeAttributesClass)
	var errs field.ErrorList
	if c.DriverName != old.DriverName {
		errs = append(errs, field.Forbidden(field.NewPath("driverName"), "updates to driverName are forbidden."))
	}
	if !maps.Equal(c.Parameters, old.Parameters) {
		errs = append(errs, field.Forbidden(field.NewPath("parameters"), "updates to parameters are forbidden."))
	}
	return errs
}
