package podrules

import (
	"iter"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// IsSidecar reports whether an init container keeps running beside the pod's main containers (KEP-753).
func IsSidecar(initContainer *corev1.Container) bool {
	policy := initContainer.RestartPolicy
	return policy != nil && *policy == corev1.ContainerRestartPolicyAlways
}

// ContainersAndSidecars yields the containers that run side by side: first the main containers, then the sidecars.
func ContainersAndSidecars(spec *corev1.PodSpec) iter.Seq[*corev1.Container] {
	return func(yield func(*corev1.Container) bool) {
		for i := range spec.Containers {
			if !yield(&spec.Containers[i]) {
				return
			}
		}
		for i := range spec.InitContainers {
			if c := &spec.InitContainers[i]; IsSidecar(c) && !yield(c) {
				return
			}
		}
	}
}

// IsTerminal reports whether a pod in this phase will never run a container again.
func IsTerminal(phase corev1.PodPhase) bool {
	return phase == corev1.PodSucceeded || phase == corev1.PodFailed
}

// HasEnded reports whether the pod's phase is terminal. Such a pod holds no resources, ports or addresses.
func HasEnded(pod *corev1.Pod) bool { return IsTerminal(pod.Status.Phase) }

// RejectedPrefix begins the message of a pod that its node has not admitted, as with the kubelet.
const RejectedPrefix = "Pod was rejected"

// WasRejected reports whether the pod has failed at its node's admission.
func WasRejected(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed && strings.HasPrefix(pod.Status.Message, RejectedPrefix)
}

// NodeReadyCondition returns a pointer to the node's Ready condition, or nil.
func NodeReadyCondition(node *corev1.Node) *corev1.NodeCondition {
	for i := range node.Status.Conditions {
		if c := &node.Status.Conditions[i]; c.Type == corev1.NodeReady {
			return c
		}
	}
	return nil
}

// NodeReady reports whether the node's Ready condition is True.
func NodeReady(node *corev1.Node) bool {
	c := NodeReadyCondition(node)
	return c != nil && c.Status == corev1.ConditionTrue
}

// ShuttingDownMessage is the message of a Node's Ready condition while its agent stops the pods before the machine shuts down.
const ShuttingDownMessage = "node is shutting down"

// NodeIsShuttingDown reports whether the node's agent has announced a shutdown, and has not been lost since.
func NodeIsShuttingDown(node *corev1.Node) bool {
	ready := NodeReadyCondition(node)
	return ready != nil && ready.Status == corev1.ConditionFalse && ready.Message == ShuttingDownMessage
}

// ShutdownAnnotation has the leader's decision about a pod with a controller while the pod's node is shutting down.
const ShutdownAnnotation = "holt.dev/at-shutdown"

// The values of ShutdownAnnotation.
const (
	StayAtShutdown      = "stay"
	TerminateAtShutdown = "terminate"
)

// The reasons of a container's terminated state if its node has stopped it, through no fault of the program.
const (
	ReasonFenced       = "Fenced"
	ReasonShimDied     = "ShimDied"
	ReasonNodeShutdown = "NodeShutdown"
)

// StoppedByNode reports whether a container's run has ended for one of those reasons.
func StoppedByNode(end *corev1.ContainerStateTerminated) bool {
	return end.Reason == ReasonFenced || end.Reason == ReasonShimDied || end.Reason == ReasonNodeShutdown
}
