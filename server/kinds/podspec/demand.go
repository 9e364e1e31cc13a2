package podspec

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// Demand is what the containers of a pod need together, if each needs what of says: the sum over containers and sidecars,
// or what the largest init container needs beside the sidecars that start before it (KEP-753).
func Demand(spec *corev1.PodSpec, of func(*corev1.Container) corev1.ResourceList) corev1.ResourceList {
	total := corev1.ResourceList{}
	for i := range spec.Containers {
		Add(total, of(&spec.Containers[i]))
	}
	if len(spec.InitContainers) == 0 {
		return total
	}
	sidecars, peak := corev1.ResourceList{}, corev1.ResourceList{}
	for i := range spec.InitContainers {
		c := &spec.InitContainers[i]
		if podrules.IsSidecar(c) {
			Add(sidecars, of(c))
			Raise(peak, sidecars)
			continue
		}
		starting := sidecars.DeepCopy()
		Add(starting, of(c))
		Raise(peak, starting)
	}
	Add(total, sidecars)
	Raise(total, peak)
	return total
}

// Add adds the amounts of more to those of list.
func Add(list, more corev1.ResourceList) {
	for name, amount := range more {
		sum := list[name].DeepCopy()
		if _, has := list[name]; !has {
			sum.Format = amount.Format
		}
		sum.Add(amount)
		list[name] = sum
	}
}

// Raise makes the amounts of list at least those of other.
func Raise(list, other corev1.ResourceList) {
	for name, amount := range other {
		if have, ok := list[name]; !ok || amount.Cmp(have) > 0 {
			list[name] = amount.DeepCopy()
		}
	}
}

// Override replaces the amounts in list that a pod may give for all its containers together.
func Override(list, whole corev1.ResourceList) {
	for name, amount := range whole {
		if wholePod(name) {
			list[name] = amount.DeepCopy()
		}
	}
}

// WholePod reports whether a pod says what all its containers need together.
func WholePod(spec *corev1.PodSpec) bool {
	if spec.Resources == nil {
		return false
	}
	for _, list := range []corev1.ResourceList{spec.Resources.Requests, spec.Resources.Limits} {
		for name := range list {
			if wholePod(name) {
				return true
			}
		}
	}
	return false
}

func wholePod(name corev1.ResourceName) bool {
	return name == corev1.ResourceCPU || name == corev1.ResourceMemory ||
		strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix)
}
