package oci

import corev1 "k8s.io/api/core/v1"

// systemCritical is the lowest priority of system-critical pods.
const systemCritical = 2_000_000_000

// configSource is the annotation of static pods, and of their mirrors.
const configSource = "kubernetes.io/config.source"

// Critical reports whether the node spares the pod for as long as it can, because it is static or has a system priority.
func Critical(pod *corev1.Pod) bool {
	_, mirror := pod.Annotations[corev1.MirrorPodAnnotationKey]
	return Static(pod) || mirror || Priority(pod) >= systemCritical
}

// Static reports whether a pod comes from a file of the node. Any user can set the annotation, but every pod of the API has a
// creationTimestamp.
func Static(pod *corev1.Pod) bool {
	return pod.Annotations[configSource] == "file" && pod.CreationTimestamp.IsZero()
}

// Priority returns the pod's priority, or 0 if it has none.
func Priority(pod *corev1.Pod) int32 {
	if pod.Spec.Priority == nil {
		return 0
	}
	return *pod.Spec.Priority
}
