package statefulset

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// sleep deletes all pods of a sleeping StatefulSet at once. It leaves the owners of the claims alone, so the retention policy
// does not take this for a scale-down. The status keeps its observedGeneration, because a newer generation is what wakes the set.
func (s *set) sleep() {
	for _, pod := range s.pods {
		if !terminating(pod) {
			s.delete(pod)
		}
	}
	next := s.sts.DeepCopy()
	s.count(&next.Status)
	if !equality.Semantic.DeepEqual(s.sts.Status, next.Status) {
		s.plan.UpdateStatus(resource, next)
	}
}

// wakesWithOldVersion reports whether a pod of a set that has just woken gets the version from before the sleep. An update that has
// woken the set then begins with the highest ordinal, as it would have while the set was awake, so a bad one leaves the others serving.
func (s *set) wakesWithOldVersion(n int) bool {
	wokenAt := appsleep.StatusOf(s.sts).WokenAt
	if s.now.Sub(wokenAt) > appsleep.MaxWait {
		return false
	}
	if !s.isRolling() { // the change that has woken the set has switched it to OnDelete
		return true
	}
	isHighest := n == FirstOrdinal(s.sts)+int(*s.sts.Spec.Replicas)-1
	// If the update has replaced the next pod successfully, it is this pod's turn.
	isItsTurn := slices.ContainsFunc(s.pods, func(pod *corev1.Pod) bool {
		return ordinal(pod) == n+1 && !terminating(pod) && s.available(pod) && hasRevision(pod, s.update.name)
	})
	return !isHighest && !isItsTurn
}

// isStuckInWake reports whether a wake has created the pod with the old version, and the pod has not started in time. What that
// version needs may have been deleted along with the update, and the pod would then block the update for good.
// While the pod still has time, isStuckInWake schedules another plan.
func (s *set) isStuckInWake(pod *corev1.Pod) bool {
	wakeEnd := appsleep.StatusOf(s.sts).WokenAt.Add(appsleep.MaxWait)
	isOfWake := !pod.CreationTimestamp.After(wakeEnd)
	if !isOfWake || !s.isRolling() || !s.isOutdated(pod) || pod.Status.Phase != corev1.PodPending {
		return false
	}
	if s.now.After(wakeEnd) {
		return true
	}
	s.plan.At(wakeEnd.Add(time.Millisecond))
	return false
}
