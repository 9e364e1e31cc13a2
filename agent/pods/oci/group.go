package oci

import (
	"path/filepath"
	"strings"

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

// ShimPrefix begins the name of a shim's cgroup.
const ShimPrefix = "shim-"

// ShimGroup is the cgroup of a pod's shim. Its name has dots for the dashes of the UID, because tools find a pod's cgroup by
// searching for that UID, and expect a single match.
func ShimGroup(root string, uid types.UID) string {
	return filepath.Join(root, ShimsGroup, ShimPrefix+strings.ReplaceAll(string(uid), "-", "."))
}

// OldShimGroup is the cgroup of a shim of v0.3.0 or earlier.
func OldShimGroup(root string, uid types.UID) string {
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
