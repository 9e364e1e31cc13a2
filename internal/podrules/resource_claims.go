package podrules

import corev1 "k8s.io/api/core/v1"

// ResourceClaims returns the names of the ResourceClaims that a pod uses: the claims that it names, those that were
// generated from its templates so far, and the claim for its extended resources.
func ResourceClaims(pod *corev1.Pod) (names []string) {
	for _, c := range pod.Spec.ResourceClaims {
		if c.ResourceClaimName != nil {
			names = append(names, *c.ResourceClaimName)
		}
	}
	for _, s := range pod.Status.ResourceClaimStatuses {
		if s.ResourceClaimName != nil {
			names = append(names, *s.ResourceClaimName)
		}
	}
	if s := pod.Status.ExtendedResourceClaimStatus; s != nil {
		names = append(names, s.ResourceClaimName)
	}
	return names
}
