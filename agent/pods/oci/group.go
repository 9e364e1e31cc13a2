package oci

import (
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/podrules"
)

// The cgroups of Burstable and BestEffort pods, below the root of all pods. Guaranteed pods are directly below that root.
const (
	BurstableGroup  = "burstable"
	BestEffortGroup = "besteffort"
)

// ShimsGroup is the cgroup of all shims, below the root of all pods.
const ShimsGroup = "shims"

// ShimGroup is the cgroup of a pod's shim.
func ShimGroup(root string, uid types.UID) string {
	return filepath.Join(root, ShimsGroup, "pod"+string(uid))
}

// Group returns the cgroup of a pod below root. It depends on the pod's QoS class, which never changes.
func Group(root string, pod *corev1.Pod) string {
	class := ""
	switch podrules.QOSClass(pod) {
	case corev1.PodQOSBurstable:
		class = BurstableGroup
	case corev1.PodQOSBestEffort:
		class = BestEffortGroup
	}
	return filepath.Join(root, class, "pod"+string(pod.UID))
}
