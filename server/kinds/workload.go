package kinds

import (
	"strings"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// validateSelector checks that a controller's selector is not empty and matches the labels of its pod template. controller
// is the name that Kubernetes uses for the kind in its errors.
func validateSelector(selector *metav1.LabelSelector, template map[string]string, controller string, path *field.Path) field.ErrorList {
	at := path.Child("selector")
	if selector == nil {
		return field.ErrorList{field.Required(at, "")}
	}
	errs := metav1validation.ValidateLabelSelector(selector, metav1validation.LabelSelectorValidationOptions{}, at)
	if len(selector.MatchLabels)+len(selector.MatchExpressions) == 0 {
		errs = append(errs, field.Invalid(at, selector, "empty selector is invalid for "+controller))
	}
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return append(errs, field.Invalid(at, selector, "invalid label selector"))
	}
	if !parsed.Empty() && !parsed.Matches(labels.Set(template)) {
		errs = append(errs, field.Invalid(path.Child("template", "metadata", "labels"), template,
			"`selector` does not match template `labels`"))
	}
	return errs
}

// scalable holds the fields of an object that its scale subresource reads and writes.
type scalable struct {
	replicas **int32
	current  int32
	selector *metav1.LabelSelector
}

// scaleSubresource returns the "scale" subresource of a kind with replicas. Changing the replicas increments the
// generation.
func scaleSubresource(of func(obj fsm.Value) scalable) Subresource {
	return Subresource{
		GVK: autoscalingv1.SchemeGroupVersion.WithKind("Scale"),
		New: func() runtime.Object { return &autoscalingv1.Scale{} },
		Get: func(obj fsm.Value) (runtime.Object, error) {
			s := of(obj)
			selector, err := metav1.LabelSelectorAsSelector(s.selector)
			if err != nil {
				return nil, err
			}
			return &autoscalingv1.Scale{
				TypeMeta: metav1.TypeMeta{APIVersion: autoscalingv1.SchemeGroupVersion.String(), Kind: "Scale"},
				ObjectMeta: metav1.ObjectMeta{
					Name: obj.GetName(), Namespace: obj.GetNamespace(), UID: obj.GetUID(),
					ResourceVersion: obj.GetResourceVersion(), CreationTimestamp: obj.GetCreationTimestamp(),
				},
				Spec:   autoscalingv1.ScaleSpec{Replicas: valueOf(*s.replicas)},
				Status: autoscalingv1.ScaleStatus{Replicas: s.current, Selector: selector.String()},
			}, nil
		},
		Update: func(obj fsm.Value, body runtime.Object) field.ErrorList {
			s := of(obj)
			want := body.(*autoscalingv1.Scale).Spec.Replicas
			if *s.replicas == nil || **s.replicas != want {
				obj.SetGeneration(obj.GetGeneration() + 1)
			}
			*s.replicas = &want
			return nonNegative(count{field.NewPath("spec", "replicas"), want})
		},
		Columns: []metav1.TableColumnDefinition{
			column("Desired", "integer", autoscalingv1.ScaleSpec{}.SwaggerDoc()["replicas"]),
			column("Available", "integer", autoscalingv1.ScaleStatus{}.SwaggerDoc()["replicas"]), ageColumn(),
		},
		Row: func(body fsm.Value, now time.Time) []any {
			s := body.(*autoscalingv1.Scale)
			return []any{int64(s.Spec.Replicas), int64(s.Status.Replicas), age(s, now)}
		},
	}
}

func valueOf(n *int32) int32 {
	if n == nil {
		return 0
	}
	return *n
}

// templateColumns and templateRow show what a controller's pods run, in wide tables.
func templateColumns(selector string) []metav1.TableColumnDefinition {
	return []metav1.TableColumnDefinition{
		wide("Containers", "string", "Names of each container in the template."),
		wide("Images", "string", "Images referenced by each container in the template."),
		wide("Selector", "string", selector),
	}
}

func templateRow(spec *corev1.PodSpec, selector *metav1.LabelSelector) []any {
	return append(containerRow(spec), metav1.FormatLabelSelector(selector))
}

func containerRow(spec *corev1.PodSpec) []any {
	names := make([]string, len(spec.Containers))
	images := make([]string, len(spec.Containers))
	for i := range spec.Containers {
		names[i] = spec.Containers[i].Name
		images[i] = spec.Containers[i].Image
	}
	return []any{strings.Join(names, ","), strings.Join(images, ",")}
}
