package composepod

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

const (
	// PodFinishedCondition is set by the agent once all containers of a pod with MayFinishAnnotation have exited with 0 by themselves.
	// The phase Succeeded could not say that, because a pod also gets it if it exits with 0 when it is deleted.
	PodFinishedCondition corev1.PodConditionType = "holt.dev/Finished"

	// FinishedReplicasAnnotation of a ReplicaSet lists the IDs of its finished replicas, separated by commas. It outlasts their
	// pods, which a drain or the removal of a node deletes.
	FinishedReplicasAnnotation = "holt.dev/finished-replicas"
)

// HasExited reports whether a pod may finish, and all its containers have exited with 0. Its agent may not have decided yet whether
// that counts.
func HasExited(pod *corev1.Pod) bool {
	statuses := pod.Status.ContainerStatuses
	isUnfinished := func(s corev1.ContainerStatus) bool {
		return s.State.Terminated == nil || s.State.Terminated.ExitCode != 0
	}
	return MayFinish(pod.Annotations) && len(statuses) > 0 && !slices.ContainsFunc(statuses, isUnfinished)
}

// PodHasFinished reports whether the pod's agent has set PodFinishedCondition.
func PodHasFinished(pod *corev1.Pod) bool {
	isFinished := func(c corev1.PodCondition) bool {
		return c.Type == PodFinishedCondition && c.Status == corev1.ConditionTrue
	}
	return HasExited(pod) && slices.ContainsFunc(pod.Status.Conditions, isFinished)
}

// FinishedReplicas returns the IDs in FinishedReplicasAnnotation.
func FinishedReplicas(rs *appsv1.ReplicaSet) []string {
	list := rs.Annotations[FinishedReplicasAnnotation]
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// FinishedCount returns how many of a ReplicaSet's desired replicas have finished, and so need no pod.
func FinishedCount(rs *appsv1.ReplicaSet) int32 {
	return min(int32(len(FinishedReplicas(rs))), *rs.Spec.Replicas)
}
