package pods

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// eachContainer calls do forevery container of the pod.
func eachContainer(pod *corev1.Pod, do func(c *corev1.Container, init bool)) {
	for i := range pod.Spec.InitContainers {
		do(&pod.Spec.InitContainers[i], true)
	}
	for i := range pod.Spec.Containers {
		do(&pod.Spec.Containers[i], false)
	}
	for i := range pod.Spec.EphemeralContainers {
		do(ephemeral(&pod.Spec.EphemeralContainers[i]), false)
	}
}

// ephemeral converts an ephemeral container to an ordinary container that is never restarted.
func ephemeral(e *corev1.EphemeralContainer) *corev1.Container {
	c := corev1.Container(e.EphemeralContainerCommon)
	never := corev1.ContainerRestartPolicyNever
	c.RestartPolicy = &never
	return &c
}

// findEphemeral returns the pod's ephemeral container of that name, or nil.
func findEphemeral(pod *corev1.Pod, name string) *corev1.EphemeralContainer {
	for i := range pod.Spec.EphemeralContainers {
		if e := &pod.Spec.EphemeralContainers[i]; e.Name == name {
			return e
		}
	}
	return nil
}

func isMainContainer(pod *corev1.Pod, name string) bool { return initIndex(pod, name) < 0 }

// initIndex returns the index of an init container, or -1.
func initIndex(pod *corev1.Pod, name string) int {
	return slices.IndexFunc(pod.Spec.InitContainers, func(c corev1.Container) bool { return c.Name == name })
}

// findContainer returns the pod's container of that name, or nil.
func findContainer(pod *corev1.Pod, name string) *corev1.Container {
	var found *corev1.Container
	if pod != nil {
		eachContainer(pod, func(c *corev1.Container, _ bool) {
			if c.Name == name {
				found = c
			}
		})
	}
	return found
}

// restartable reports whether a container that fails is restarted.
func restartable(pod *corev1.Pod, c *corev1.Container) bool {
	if c.RestartPolicy != nil {
		return *c.RestartPolicy != corev1.ContainerRestartPolicyNever
	}
	return pod.Spec.RestartPolicy != corev1.RestartPolicyNever
}
