package podrules

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
)

// IsExtendedResource reports whether a resource has a name outside of kubernetes.io, such as example.com/gpu.
func IsExtendedResource(name corev1.ResourceName) bool {
	s := string(name)
	return strings.Contains(s, "/") && !strings.Contains(s, corev1.ResourceDefaultNamespacePrefix) &&
		!strings.HasPrefix(s, corev1.DefaultResourceRequestsPrefix) && len(content.IsLabelKey(corev1.DefaultResourceRequestsPrefix+s)) == 0
}

// ClaimProvides reports whether the scheduler has created a ResourceClaim for an extended resource of a container.
func ClaimProvides(pod *corev1.Pod, container string, name corev1.ResourceName) bool {
	status := pod.Status.ExtendedResourceClaimStatus
	return status != nil && slices.ContainsFunc(status.RequestMappings, func(m corev1.ContainerExtendedResourceRequest) bool {
		return m.ContainerName == container && m.ResourceName == string(name)
	})
}
