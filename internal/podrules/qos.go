package podrules

import corev1 "k8s.io/api/core/v1"

// QOSClass returns the class in the pod's status, which never changes. For a pod without one it returns ComputeQOS.
func QOSClass(pod *corev1.Pod) corev1.PodQOSClass {
	if pod.Status.QOSClass != "" {
		return pod.Status.QOSClass
	}
	return ComputeQOS(&pod.Spec)
}

// ComputeQOS returns the class that follows from the requests and limits of CPU and memory. It is BestEffort if all are
// zero or missing, Guaranteed if all limits are set and equal their requests, and Burstable otherwise. Pod-level resources
// replace those of the containers.
func ComputeQOS(spec *corev1.PodSpec) corev1.PodQOSClass {
	bestEffort := true
	guaranteed := true
	count := func(r *corev1.ResourceRequirements) {
		for _, name := range []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory} {
			limit := r.Limits[name]
			request, requested := r.Requests[name]
			if !requested {
				request = limit // as DefaultPod sets it
			}
			bestEffort = bestEffort && request.IsZero() && limit.IsZero()
			guaranteed = guaranteed && !limit.IsZero() && request.Equal(limit)
		}
	}
	if HasPodLevelResources(spec) {
		count(spec.Resources)
	} else {
		for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
			for i := range containers {
				count(&containers[i].Resources)
			}
		}
	}
	switch {
	case bestEffort:
		return corev1.PodQOSBestEffort
	case guaranteed:
		return corev1.PodQOSGuaranteed
	}
	return corev1.PodQOSBurstable
}
