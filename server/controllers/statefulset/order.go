package statefulset

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// step plans the next step towards the specification. With OrderedReady, it stops at the first pod that must be waited for.
func (s *set) step() {
	due := s.dueRejected()
	for _, pod := range s.replicas {
		wait := podrules.WasRejected(pod) && !slices.Contains(due, pod) // its replacement is delayed
		if !wait {
			wait = s.syncReplica(pod)
		}
		if wait && s.ordered() {
			return
		}
	}

	// Store the owners of the claims before deleting any pod, because claims are found only through existing pods.
	before := len(s.plan.Changes)
	for _, pod := range s.condemned {
		s.storage.syncOwners(pod)
	}
	if len(s.plan.Changes) > before {
		return
	}

	firstUnavailable := s.firstUnavailable()
	for _, pod := range s.condemned {
		s.condemn(pod, firstUnavailable)
		if s.ordered() {
			return
		}
	}
	if s.isRolling() {
		s.roll()
	}
}

func (s *set) ordered() bool { return s.sts.Spec.PodManagementPolicy != appsv1.ParallelPodManagement }

func (s *set) isRolling() bool {
	return s.sts.Spec.UpdateStrategy.Type == appsv1.RollingUpdateStatefulSetStrategyType
}

// syncReplica plans the next step for a desired pod. It reports whether the pods with higher ordinals must wait.
func (s *set) syncReplica(pod *corev1.Pod) bool {
	switch {
	case !created(pod):
		if !s.storage.stale(pod) {
			s.create(pod)
		}
		return true
	case podrules.HasEnded(pod):
		if !terminating(pod) {
			s.delete(pod)
		}
		return true // its name is free when the object is gone
	case s.ordered() && s.isStuckInWake(pod): // in a Parallel set it blocks nothing, and roll replaces it
		s.delete(pod)
		return true
	}
	if pod.Status.Phase == corev1.PodPending && !terminating(pod) {
		s.storage.createClaims(pod)
	}
	if s.unavailable(pod) && s.ordered() {
		return true
	}
	if !terminating(pod) {
		s.restoreIdentity(pod)
	}
	s.storage.syncOwners(pod)
	return false
}

func (s *set) create(pod *corev1.Pod) {
	s.storage.createClaims(pod)
	s.plan.Create("pods", pod)
	s.plan.Report(resource, s.sts, corev1.EventTypeNormal, "SuccessfulCreate",
		"create Pod "+pod.Name+" in StatefulSet "+s.sts.Name+" successful")
}

func (s *set) delete(pod *corev1.Pod) {
	s.plan.Delete("pods", pod)
	s.plan.Report(resource, s.sts, corev1.EventTypeNormal, "SuccessfulDelete",
		"delete Pod "+pod.Name+" in StatefulSet "+s.sts.Name+" successful")
}

// restoreIdentity restores the labels by which Services and users find the pod.
func (s *set) restoreIdentity(pod *corev1.Pod) {
	if pod.Labels[appsv1.StatefulSetPodNameLabel] == pod.Name {
		return
	}
	pod = pod.DeepCopy()
	setIdentityLabels(pod, ordinal(pod))
	s.plan.Update("pods", pod)
}

// condemn plans the deletion of a surplus pod. With OrderedReady, an unavailable pod is deleted only if it is the first
// unavailable one. Otherwise the set would lose two members at once.
func (s *set) condemn(pod, firstUnavailable *corev1.Pod) {
	if terminating(pod) || (s.ordered() && s.unavailable(pod) && pod != firstUnavailable) {
		return
	}
	s.delete(pod)
}

// firstUnavailable returns the unavailable pod with the lowest ordinal. Desired pods come before surplus pods.
func (s *set) firstUnavailable() *corev1.Pod {
	for _, pod := range s.replicas {
		if s.unavailable(pod) {
			return pod
		}
	}
	for i := len(s.condemned) - 1; i >= 0; i-- {
		if s.unavailable(s.condemned[i]) {
			return s.condemned[i]
		}
	}
	return nil
}

func created(pod *corev1.Pod) bool { return pod.UID != "" }

func terminating(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil }

func ready(pod *corev1.Pod) bool { return pod.Status.Phase == corev1.PodRunning && podutil.Ready(pod) }

// unavailable reports whether the pod is terminating, is not ready, or has been ready for less than minReadySeconds.
func (s *set) unavailable(pod *corev1.Pod) bool { return terminating(pod) || !s.available(pod) }

// available reports whether the pod has been ready for minReadySeconds. For a pod that became ready more recently, it
// schedules another plan.
func (s *set) available(pod *corev1.Pod) bool {
	if !ready(pod) {
		return false
	}
	if podutil.Available(pod, s.sts.Spec.MinReadySeconds, s.now) {
		return true
	}
	at, _ := podutil.AvailableAt(pod, s.sts.Spec.MinReadySeconds)
	s.plan.At(at)
	return false
}
