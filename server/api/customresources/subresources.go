package customresources

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

func (v *version) statusSubresource(gvk schema.GroupVersionKind) kinds.Subresource {
	return kinds.Subresource{
		GVK: gvk,
		New: func() runtime.Object { return &kinds.CustomObject{} },
		Get: func(obj fsm.Value) (runtime.Object, error) { return obj, nil },
		Update: func(obj fsm.Value, body runtime.Object) field.ErrorList {
			copyStatus(obj.(*kinds.CustomObject), body.(*kinds.CustomObject))
			v.setDefaults(obj)
			return nil
		},
		Validate: func(obj, old fsm.Value) field.ErrorList { return v.validate(obj, old, true) },
	}
}

// scalePaths are the fields behind a Scale. selector may be empty.
type scalePaths struct{ spec, status, selector []string }

// splitPath splits ".spec.replicas" into its names.
func splitPath(path string) []string { return strings.Split(path, ".")[1:] }

func (v *version) scaleSubresource() kinds.Subresource {
	return kinds.Subresource{
		GVK: autoscalingv1.SchemeGroupVersion.WithKind("Scale"),
		New: func() runtime.Object { return &autoscalingv1.Scale{} },
		Get: func(obj fsm.Value) (runtime.Object, error) {
			o := obj.(*kinds.CustomObject)
			return cmp.Or(v.of(o).scale, v.scale).read(o)
		},
		Update: func(obj fsm.Value, body runtime.Object) field.ErrorList {
			o := obj.(*kinds.CustomObject)
			old := obj.DeepCopyObject().(fsm.Value)
			replicas := int64(body.(*autoscalingv1.Scale).Spec.Replicas)
			if err := unstructured.SetNestedField(o.Edit(), replicas, cmp.Or(v.of(o).scale, v.scale).spec...); err != nil {
				return field.ErrorList{field.Invalid(field.NewPath("spec", "replicas"), replicas, err.Error())}
			}
			v.setDefaults(o) // if the schema cannot be loaded, validate reports that below
			v.prepare(o, old)
			return v.validate(o, old, false)
		},
		Columns: []metav1.TableColumnDefinition{{Name: "Desired", Type: "integer"}, {Name: "Available", Type: "integer"}},
		Row: func(body fsm.Value, _ time.Time) []any {
			s := body.(*autoscalingv1.Scale)
			return []any{int64(s.Spec.Replicas), int64(s.Status.Replicas)}
		},
	}
}

// read returns the object's Scale. A missing field counts as zero.
func (p *scalePaths) read(o *kinds.CustomObject) (*autoscalingv1.Scale, error) {
	content := o.Content()
	if errs := p.validate(content, false); len(errs) > 0 {
		return nil, apierrors.NewInternalError(errs.ToAggregate())
	}
	// The errors can be ignored, because validate has checked the types of these fields.
	desired, _, _ := unstructured.NestedInt64(content, p.spec...)
	current, _, _ := unstructured.NestedInt64(content, p.status...)
	selector, _, _ := unstructured.NestedString(content, p.selector...)
	return &autoscalingv1.Scale{
		TypeMeta: metav1.TypeMeta{APIVersion: "autoscaling/v1", Kind: "Scale"},
		ObjectMeta: metav1.ObjectMeta{Name: o.Name, Namespace: o.Namespace, UID: o.UID, ResourceVersion: o.ResourceVersion,
			CreationTimestamp: o.CreationTimestamp},
		Spec:   autoscalingv1.ScaleSpec{Replicas: int32(desired)},
		Status: autoscalingv1.ScaleStatus{Replicas: int32(current), Selector: selector},
	}, nil
}

// validate checks that the fields fit into a Scale. p may be nil.
func (p *scalePaths) validate(content map[string]any, statusOnly bool) (errs field.ErrorList) {
	if p == nil {
		return nil
	}
	addError := func(path []string, value any, reason string) {
		if !statusOnly || path[0] == "status" {
			errs = append(errs, field.Invalid(field.NewPath("."+strings.Join(path, ".")), value, reason))
		}
	}
	for _, path := range [][]string{p.spec, p.status} {
		n, _, err := unstructured.NestedInt64(content, path...)
		switch {
		case err != nil:
			addError(path, n, err.Error())
		case n < 0:
			addError(path, n, "should be a non-negative integer")
		case n > math.MaxInt32:
			addError(path, n, fmt.Sprint("should be less than or equal to ", math.MaxInt32))
		}
	}
	if len(p.selector) > 0 {
		if selector, _, err := unstructured.NestedString(content, p.selector...); err != nil {
			addError(p.selector, selector, err.Error())
		}
	}
	return errs
}
