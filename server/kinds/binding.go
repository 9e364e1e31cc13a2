package kinds

import (
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// binding returns the subresource through which a scheduler assigns a pod to a node. A pod can be bound only once.
func binding() Subresource {
	return Subresource{
		GVK: corev1.SchemeGroupVersion.WithKind("Binding"),
		New: func() runtime.Object { return &corev1.Binding{} },
		Create: func(obj fsm.Value, body runtime.Object) error {
			return bind(obj.(*corev1.Pod), body.(*corev1.Binding))
		},
	}
}

// bind assigns the pod to the binding's node. It returns an Invalid error for a bad binding, and a Conflict error if the
// pod cannot be bound.
func bind(p *corev1.Pod, b *corev1.Binding) error {
	annotations := maps.Clone(p.Annotations)
	if len(b.Annotations) > 0 && annotations == nil {
		annotations = map[string]string{}
	}
	maps.Copy(annotations, b.Annotations)
	errs := validateBinding(b)
	errs = append(errs, podspec.ValidateAnnotationsUpdate(annotations, p.Annotations, field.NewPath("metadata", "annotations"))...)
	if len(errs) > 0 {
		return apierrors.NewInvalid(schema.GroupKind{Kind: "Binding"}, p.Name, errs)
	}
	conflict := func(format string, args ...any) error {
		return apierrors.NewConflict(schema.GroupResource{Resource: "pods/binding"}, p.Name, fmt.Errorf(format, args...))
	}
	switch {
	case b.UID != "" && b.UID != p.UID:
		return conflict("Precondition failed: UID in precondition: %v, UID in object meta: %v", b.UID, p.UID)
	case p.DeletionTimestamp != nil:
		return conflict("pod %s is being deleted, cannot be assigned to a host", p.Name)
	case p.Spec.NodeName != "":
		return conflict("pod %v is already assigned to node %q", p.Name, p.Spec.NodeName)
	case len(p.Spec.SchedulingGates) > 0:
		return conflict("pod %v has non-empty .spec.schedulingGates", p.Name)
	}
	p.Spec.NodeName = b.Target.Name
	p.Status.NominatedNodeName = ""
	p.Annotations = annotations
	setScheduled(p, b)
	return nil
}

func validateBinding(b *corev1.Binding) field.ErrorList {
	var errs field.ErrorList
	target := field.NewPath("target")
	if b.Target.Kind != "" && b.Target.Kind != "Node" {
		errs = append(errs, field.NotSupported(target.Child("kind"), b.Target.Kind, []string{"Node", "<empty>"}))
	}
	if b.Target.Name == "" {
		errs = append(errs, field.Required(target.Child("name"), ""))
	}
	return errs
}

// setScheduled sets the PodScheduled condition. It takes the time from the binding, because this package never reads the
// clock.
func setScheduled(p *corev1.Pod, b *corev1.Binding) {
	scheduled := corev1.PodCondition{
		Type: corev1.PodScheduled, Status: corev1.ConditionTrue,
		ObservedGeneration: p.Generation, LastTransitionTime: b.CreationTimestamp,
	}
	for i, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled {
			p.Status.Conditions[i] = scheduled
			return
		}
	}
	p.Status.Conditions = append(p.Status.Conditions, scheduled)
}
