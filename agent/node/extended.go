package node

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// withExtended returns the measured resources together with the extended resources, such as example.com/dongle, of the Node's
// present list. Administrators and other programs may have written them.
func withExtended(measured, present corev1.ResourceList) corev1.ResourceList {
	all := measured.DeepCopy()
	for name, amount := range present {
		if strings.Contains(string(name), "/") {
			all[name] = amount
		}
	}
	return all
}

// allocatableExtended returns how much of each resource in the capacity is allocatable. Kubernetes' documentation tells
// administrators to add an extended resource to the capacity alone, so a resource without an allocatable amount gets all of it.
func allocatableExtended(s *corev1.NodeStatus) corev1.ResourceList {
	out := s.Capacity.DeepCopy()
	for name := range out {
		if amount, ok := s.Allocatable[name]; ok {
			out[name] = amount
		}
	}
	return out
}
