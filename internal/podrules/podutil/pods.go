package podutil

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// Active reports whether the pod counts towards its controller's replicas: it has not ended and is not being deleted.
func Active(p *corev1.Pod) bool {
	return p.DeletionTimestamp == nil && !podrules.HasEnded(p)
}

// Condition returns the pod's condition of the type, or nil.
func Condition(p *corev1.Pod, t corev1.PodConditionType) *corev1.PodCondition {
	for i := range p.Status.Conditions {
		if p.Status.Conditions[i].Type == t {
			return &p.Status.Conditions[i]
		}
	}
	return nil
}

// SetCondition sets the pod's condition of the type. Its time changes only with its status.
func SetCondition(p *corev1.Pod, c corev1.PodCondition) {
	was := Condition(p, c.Type)
	if was == nil {
		p.Status.Conditions = append(p.Status.Conditions, c)
		return
	}
	if was.Status == c.Status {
		c.LastTransitionTime = was.LastTransitionTime
	}
	*was = c
}

// Ready reports whether the pod's Ready condition is True.
func Ready(p *corev1.Pod) bool {
	c := Condition(p, corev1.PodReady)
	return c != nil && c.Status == corev1.ConditionTrue
}

// AvailableAt returns the time at which the pod becomes available, which is minReady seconds after it became ready. It
// reports false for a pod that is not ready.
func AvailableAt(p *corev1.Pod, minReady int32) (time.Time, bool) {
	c := Condition(p, corev1.PodReady)
	if c == nil || c.Status != corev1.ConditionTrue {
		return time.Time{}, false
	}
	return c.LastTransitionTime.Add(time.Duration(minReady) * time.Second), true
}

// Available reports whether the pod has been ready for minReady seconds at now.
func Available(p *corev1.Pod, minReady int32, now time.Time) bool {
	at, ready := AvailableAt(p, minReady)
	return ready && (minReady == 0 || !now.Before(at))
}

// Forced reports whether the pod was deleted without a grace period, so that only finalizers keep its object.
func Forced(p *corev1.Pod) bool {
	return p.DeletionTimestamp != nil && (p.DeletionGracePeriodSeconds == nil || *p.DeletionGracePeriodSeconds == 0)
}

// Stopped reports whether the pod has ended, or is being deleted and its status shows no running container.
func Stopped(p *corev1.Pod) bool {
	running := func(s corev1.ContainerStatus) bool { return s.State.Running != nil }
	if podrules.HasEnded(p) {
		return true
	}
	return p.DeletionTimestamp != nil &&
		!slices.ContainsFunc(p.Status.InitContainerStatuses, running) &&
		!slices.ContainsFunc(p.Status.ContainerStatuses, running) &&
		!slices.ContainsFunc(p.Status.EphemeralContainerStatuses, running)
}
