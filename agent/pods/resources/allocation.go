package resources

import (
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
)

// Allocation holds the resources that a node has given a pod, by container name. Pods' records store it as JSON.
type Allocation map[string]corev1.ResourceRequirements

// podLevel is the key of the pod's own resources, spec.resources.
const podLevel = ""

// Desired returns the allocation that the pod's spec asks for.
func Desired(pod *corev1.Pod) Allocation {
	a := Allocation{podLevel: PodLevel(pod)}
	for _, c := range containers(pod) {
		a[c.Name] = *c.Resources.DeepCopy()
	}
	return a
}

// Matches reports whether the pod's spec asks for exactly this allocation.
func (a Allocation) Matches(pod *corev1.Pod) bool {
	for _, c := range containers(pod) {
		if !apiequality.Semantic.DeepEqual(a[c.Name], c.Resources) {
			return false
		}
	}
	return apiequality.Semantic.DeepEqual(a[podLevel], PodLevel(pod))
}

// ApplyTo returns a copy of the pod whose spec has the allocated resources.
func (a Allocation) ApplyTo(pod *corev1.Pod) *corev1.Pod {
	out := pod.DeepCopy()
	out.Spec.Resources = nil
	if own := a[podLevel]; own.Requests != nil || own.Limits != nil {
		out.Spec.Resources = &own
	}
	for _, c := range containers(out) {
		c.Resources = a[c.Name]
	}
	return out
}

// PodLevel returns a copy of the pod's own resources, which may be empty.
func PodLevel(pod *corev1.Pod) corev1.ResourceRequirements {
	if pod.Spec.Resources == nil {
		return corev1.ResourceRequirements{}
	}
	return *pod.Spec.Resources.DeepCopy()
}

// Effective returns a copy of a container's resources in which the pod's CPU and memory limits stand in for missing ones.
func Effective(own, pod corev1.ResourceRequirements) corev1.ResourceRequirements {
	out := *own.DeepCopy()
	for _, name := range resizable {
		_, hasOwn := own.Limits[name]
		limit, podHasLimit := pod.Limits[name]
		if hasOwn || !podHasLimit {
			continue
		}
		if out.Limits == nil {
			out.Limits = corev1.ResourceList{}
		}
		out.Limits[name] = limit.DeepCopy()
	}
	return out
}

// containers lists the containers that can have resources. Ephemeral containers cannot.
func containers(pod *corev1.Pod) []*corev1.Container {
	var out []*corev1.Container
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			out = append(out, &list[i])
		}
	}
	return out
}
