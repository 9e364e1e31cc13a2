package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// DefaultReserved returns what a node reserves for the system and the agent by default.
func DefaultReserved() []string { return []string{"cpu=100m", "memory=156Mi"} }

// ParseReserved reads RESOURCE=QUANTITY, as Kubernetes' --system-reserved has it.
func ParseReserved(texts []string) (corev1.ResourceList, error) {
	known := []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage}
	out := corev1.ResourceList{}
	var errs []error
	for _, text := range texts {
		if text == "" {
			continue // an empty flag reserves nothing
		}
		name, value, _ := strings.Cut(text, "=")
		q, err := resource.ParseQuantity(value)
		if err != nil || q.Sign() < 0 || !slices.Contains(known, corev1.ResourceName(name)) {
			errs = append(errs, fmt.Errorf("--system-reserved %q: must have the form RESOURCE=QUANTITY, such as memory=500Mi; "+
				"the resources are cpu, memory and ephemeral-storage", text))
			continue
		}
		out[corev1.ResourceName(name)] = q
	}
	return out, errors.Join(errs...)
}

// Allocatable returns the part of a node's capacity that is left for pods after subtracting all of kept.
func Allocatable(capacity corev1.ResourceList, kept ...corev1.ResourceList) corev1.ResourceList {
	out := corev1.ResourceList{}
	for name, have := range capacity {
		left := have.DeepCopy()
		for _, list := range kept {
			left.Sub(list[name])
		}
		if left.Sign() < 0 {
			left = *resource.NewQuantity(0, have.Format)
		}
		out[name] = left
	}
	return out
}
