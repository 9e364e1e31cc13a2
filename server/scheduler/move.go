package scheduler

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
)

// MoveTargets returns a function that predicts the node on which a copy of a running pod would be scheduled. The function
// returns "" if no node admits the copy without preemption, or if the copy would go elsewhere once the pod itself is gone,
// because the move could then break a topology spread constraint. It also returns "" for the pods of other profiles than the
// default one, and does not consider devices.
//
// MoveTargets reads all nodes and pods once. The function that it returns belongs to one goroutine.
func MoveTargets(v fsm.View) func(pod *corev1.Pod) string {
	cache := load(v, blockingLimits)
	profile := &Profile{Name: corev1.DefaultSchedulerName, scores: defaultScores}
	place := func(pod *corev1.Pod) *node {
		replacement := replacementOf(pod)
		cache.begin(replacement, &provisioning{}).devices = nil
		return cache.decide(replacement, nil, profile).on
	}
	return func(pod *corev1.Pod) string {
		running := cache.pods[keyOf(pod)]
		if running == nil || pod.Spec.SchedulerName != profile.Name {
			return ""
		}
		target := place(pod)
		if target == nil {
			return ""
		}
		cache.remove(running)
		defer cache.restore(running)
		if place(pod) != target {
			return ""
		}
		return target.obj.Name
	}
}
