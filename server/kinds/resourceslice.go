package kinds

import (
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/devices"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// ByPool is the index of ResourceSlices by their pools, as driver/pool.
const ByPool = "pool"

func resourceSlice() *Kind {
	generation := preparer[*resourcev1.ResourceSlice]{spec: func(s *resourcev1.ResourceSlice) any { return &s.Spec }}
	spec := resourcev1.ResourceSliceSpec{}.SwaggerDoc()
	return &Kind{
		GVK:      resourcev1.SchemeGroupVersion.WithKind("ResourceSlice"),
		Resource: "resourceslices", Singular: "resourceslice",
		New:      func() fsm.Value { return &resourcev1.ResourceSlice{} },
		NewList:  func() runtime.Object { return &resourcev1.ResourceSliceList{} },
		Warnings: warn(warnings.ResourceSlice),
		Prepare: func(obj, old fsm.Value) {
			s := obj.(*resourcev1.ResourceSlice)
			devices.DropFromSlice(&s.Spec)
			if old == nil {
				devices.DefaultTaints(&s.Spec, nil, s.CreationTimestamp)
			} else {
				devices.DefaultTaints(&s.Spec, &old.(*resourcev1.ResourceSlice).Spec, metav1.Time{})
			}
			generation.prepare(obj, old)
		},
		Validate: func(obj fsm.Value) field.ErrorList {
			return devices.ValidateSlice(&obj.(*resourcev1.ResourceSlice).Spec, field.NewPath("spec"))
		},
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return devices.ValidateSliceUpdate(&obj.(*resourcev1.ResourceSlice).Spec, &old.(*resourcev1.ResourceSlice).Spec, field.NewPath("spec"))
		},
		Fields: func(obj fsm.Value) fields.Set {
			s := obj.(*resourcev1.ResourceSlice)
			return fields.Set{
				resourcev1.ResourceSliceSelectorNodeName: sliceNode(s),
				resourcev1.ResourceSliceSelectorDriver:   s.Spec.Driver,
				resourcev1.ResourceSliceSelectorPoolName: s.Spec.Pool.Name,
			}
		},
		Indexes: map[string]fsm.IndexFunc{ByPool: func(obj fsm.Value) []string {
			s := obj.(*resourcev1.ResourceSlice)
			return []string{s.Spec.Driver + "/" + s.Spec.Pool.Name}
		}},
		Columns: []metav1.TableColumnDefinition{
			column("Node", "string", spec["nodeName"]),
			column("Driver", "string", spec["driver"]),
			column("Pool", "string", resourcev1.ResourcePool{}.SwaggerDoc()["name"]),
			ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			s := obj.(*resourcev1.ResourceSlice)
			return []any{sliceNode(s), s.Spec.Driver, s.Spec.Pool.Name, age(obj, now)}
		},
	}
}

func sliceNode(s *resourcev1.ResourceSlice) string {
	if s.Spec.NodeName == nil {
		return ""
	}
	return *s.Spec.NodeName
}
