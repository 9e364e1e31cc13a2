package scheduler

import (
	corev1 "k8s.io/api/core/v1"
)

// attempt holds what several filters and scores read from the view about the pod that is being tried.
type attempt struct {
	volumes      *volumes // nil if the pod has no claims
	provisioning *provisioning
}

// begin starts an attempt to place the pod.
func (cache *clusterCache) begin(pod *corev1.Pod, history *provisioning) *attempt {
	cache.attempt = attempt{volumes: volumesOf(cache.view, pod), provisioning: history}
	return &cache.attempt
}
