package kinds

import (
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/devices"
)

func deviceClass() *Kind {
	return &Kind{
		GVK:      resourcev1.SchemeGroupVersion.WithKind("DeviceClass"),
		Resource: "deviceclasses", Singular: "deviceclass",
		New:     func() fsm.Value { return &resourcev1.DeviceClass{} },
		NewList: func() runtime.Object { return &resourcev1.DeviceClassList{} },
		Prepare: preparer[*resourcev1.DeviceClass]{
			spec: func(c *resourcev1.DeviceClass) any { return &c.Spec },
		}.prepare,
		Validate: func(obj fsm.Value) field.ErrorList {
			return devices.ValidateClass(&obj.(*resourcev1.DeviceClass).Spec, field.NewPath("spec"))
		},
		Columns: []metav1.TableColumnDefinition{ageColumn()},
		Row:     func(obj fsm.Value, now time.Time) []any { return []any{age(obj, now)} },
	}
}
