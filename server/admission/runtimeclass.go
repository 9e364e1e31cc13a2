package admission

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/fsm"
)

const runtimeClasses = "runtimeclasses.node.k8s.io"

// RuntimeClass returns the step that copies the overhead and the scheduling constraints of a new pod's runtime class into
// the pod. A pod may not set a different overhead.
func RuntimeClass() Step {
	return func(_ context.Context, a *Attributes) error {
		pod, ok := a.Object.(*corev1.Pod)
		if !ok || a.Operation != Create || a.Subresource != "" {
			return nil
		}
		class := &nodev1.RuntimeClass{}
		if name := pod.Spec.RuntimeClassName; name != nil {
			class, ok = find[*nodev1.RuntimeClass](a, fsm.Key{Resource: runtimeClasses, Name: *name})
			if !ok {
				return a.Forbid(fmt.Errorf("pod rejected: RuntimeClass %q not found", *name))
			}
		}
		if err := setOverhead(pod, class.Overhead); err != nil {
			return a.Forbid(err)
		}
		if class.Scheduling != nil {
			if err := setScheduling(pod, class.Scheduling); err != nil {
				return a.Forbid(err)
			}
		}
		return nil
	}
}

func setOverhead(pod *corev1.Pod, overhead *nodev1.Overhead) error {
	switch {
	case overhead == nil && pod.Spec.Overhead != nil:
		return errors.New("pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead")
	case overhead == nil:
		return nil
	case len(pod.Spec.Overhead) > 0 && !equality.Semantic.DeepEqual(overhead.PodFixed, pod.Spec.Overhead):
		return errors.New("pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")
	}
	pod.Spec.Overhead = overhead.PodFixed.DeepCopy()
	return nil
}

func setScheduling(pod *corev1.Pod, scheduling *nodev1.Scheduling) error {
	selector := map[string]string{}
	maps.Copy(selector, pod.Spec.NodeSelector)
	for _, key := range slices.Sorted(maps.Keys(scheduling.NodeSelector)) {
		value := scheduling.NodeSelector[key]
		if own, ok := selector[key]; ok && own != value {
			return fmt.Errorf("conflict: runtimeClass.scheduling.nodeSelector[%s] = %s; pod.spec.nodeSelector[%s] = %s",
				key, value, key, own)
		}
		selector[key] = value
	}
	if len(selector) > 0 {
		pod.Spec.NodeSelector = selector
	}
	for _, t := range scheduling.Tolerations {
		if !slices.ContainsFunc(pod.Spec.Tolerations, func(own corev1.Toleration) bool { return covers(own, t) }) {
			pod.Spec.Tolerations = slices.DeleteFunc(pod.Spec.Tolerations, func(own corev1.Toleration) bool { return covers(t, own) })
			pod.Spec.Tolerations = append(pod.Spec.Tolerations, t)
		}
	}
	return nil
}

// covers reports whether wide tolerates everything that narrow does, and for at least as long.
func covers(wide, narrow corev1.Toleration) bool {
	if equality.Semantic.DeepEqual(wide, narrow) {
		return true
	}
	anyKey := wide.Key == "" && wide.Operator == corev1.TolerationOpExists
	if wide.Key != narrow.Key && !anyKey {
		return false
	}
	if wide.Effect != "" && wide.Effect != narrow.Effect {
		return false
	}
	if wide.Effect == corev1.TaintEffectNoExecute {
		wideSeconds := wide.TolerationSeconds
		narrowSeconds := narrow.TolerationSeconds
		if wideSeconds != nil && (narrowSeconds == nil || *wideSeconds < *narrowSeconds) {
			return false
		}
	}
	if wide.Operator == corev1.TolerationOpExists {
		return true
	}
	return wide.Operator == narrow.Operator && wide.Value == narrow.Value
}
