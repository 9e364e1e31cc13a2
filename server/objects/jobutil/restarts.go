package jobutil

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Restarts returns the restarts that count against the backoff limit of a Job with the restart policy OnFailure.
func Restarts(pods []*corev1.Pod) (restarts int32) {
	for _, pod := range pods {
		if pod.Status.Phase != corev1.PodRunning && pod.Status.Phase != corev1.PodPending {
			continue
		}
		for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			restarts += status.RestartCount
		}
	}
	return restarts
}
