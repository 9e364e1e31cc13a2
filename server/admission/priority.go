package admission

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"

	"github.com/holt-project/holt/fsm"
)

const priorityClasses = "priorityclasses.scheduling.k8s.io"

// Priority returns the step that gives a new pod the priority and preemption policy of its class, or of the default class.
// If the pod sets these fields itself, they must match. The step corresponds to Kubernetes' Priority plugin.
func Priority() Step {
	return func(_ context.Context, a *Attributes) error {
		pod, ok := a.Object.(*corev1.Pod)
		if !ok || a.Subresource != "" {
			return nil
		}
		if old, ok := a.Old.(*corev1.Pod); ok { // keep the values that the client left out
			keepIfUnset(&pod.Spec.Priority, old.Spec.Priority)
			keepIfUnset(&pod.Spec.PreemptionPolicy, old.Spec.PreemptionPolicy)
			return nil
		}
		class, err := priorityClass(a, pod.Spec.PriorityClassName)
		if err != nil {
			return err
		}
		return prioritize(a, pod, class)
	}
}

func keepIfUnset[T any](field **T, old *T) {
	if *field == nil {
		*field = old
	}
}

// priorityClass returns the class with the name. For an empty name it returns the default class, or a zero class if the
// cluster has no default.
func priorityClass(a *Attributes, name string) (*schedulingv1.PriorityClass, error) {
	if name == "" {
		if class := defaultPriority(a); class != nil {
			return class, nil
		}
		return &schedulingv1.PriorityClass{}, nil
	}
	class, ok := find[*schedulingv1.PriorityClass](a, fsm.Key{Resource: priorityClasses, Name: name})
	if !ok {
		return nil, a.Forbid(fmt.Errorf("no PriorityClass with name %v was found", name))
	}
	return class, nil
}

// defaultPriority returns the default class, or nil. If there are several, the one with the lowest value wins.
func defaultPriority(a *Attributes) *schedulingv1.PriorityClass {
	var lowest *schedulingv1.PriorityClass
	for o := range a.View.List(priorityClasses, "") {
		class, ok := o.Value.(*schedulingv1.PriorityClass)
		if ok && class.GlobalDefault && (lowest == nil || class.Value < lowest.Value) {
			lowest = class
		}
	}
	return lowest
}

func prioritize(a *Attributes, pod *corev1.Pod, class *schedulingv1.PriorityClass) error {
	value := class.Value
	if p := pod.Spec.Priority; p != nil && *p != value {
		return a.Forbid(fmt.Errorf("the integer value of priority (%d) must not be provided in pod spec; "+
			"priority admission controller computed %d from the given PriorityClass name", *p, value))
	}
	pod.Spec.PriorityClassName = class.Name
	pod.Spec.Priority = &value
	policy := corev1.PreemptLowerPriority
	if class.PreemptionPolicy != nil {
		policy = *class.PreemptionPolicy
	}
	if p := pod.Spec.PreemptionPolicy; p != nil && *p != policy {
		return a.Forbid(fmt.Errorf("the string value of PreemptionPolicy (%s) must not be provided in pod spec; "+
			"priority admission controller computed %s from the given PriorityClass name", *p, policy))
	}
	pod.Spec.PreemptionPolicy = &policy
	return nil
}

// OneDefaultPriority returns the step that rejects a second default class.
func OneDefaultPriority() Step {
	return func(_ context.Context, a *Attributes) error {
		class, ok := a.Object.(*schedulingv1.PriorityClass)
		if !ok || !class.GlobalDefault {
			return nil
		}
		if have := defaultPriority(a); have != nil && (a.Operation == Create || have.Name != class.Name) {
			return a.Forbid(fmt.Errorf("PriorityClass %v is already marked as default. Only one default can exist", have.Name))
		}
		return nil
	}
}
