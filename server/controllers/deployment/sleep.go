package deployment

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
)

const reasonAsleep = "Asleep"

// pauseForSleep reports whether the rollout must not take a step, and plans the status if so. That status keeps its
// observedGeneration, because a newer generation is what wakes a sleeping Deployment.
//
// A guard needs old pods to compare the new one with, so its rollout also waits for the wake to finish.
func (r *statusPlanner) pauseForSleep() bool {
	sleep := appsleep.StatusOf(r.d)
	if *r.d.Spec.Replicas == 0 {
		return false
	}
	isAsleep := sleep.Phase == appsleep.Asleep
	guardWaitsUntil := sleep.Since.Add(appsleep.MaxWait)
	hasChanged := r.d.Status.ObservedGeneration < r.d.Generation
	guardWaits := sleep.Phase == appsleep.Waking && hasChanged && guard.Applies(r.d) && r.state.now.Before(guardWaitsUntil)
	if !isAsleep && !guardWaits {
		return false
	}
	next := r.d.DeepCopy()
	s := &next.Status
	setCounts(s, r.state.all, r.state.new)
	if isAsleep {
		s.UnavailableReplicas = 0
		r.set(s, appsv1.DeploymentAvailable, corev1.ConditionTrue, reasonAsleep, "Deployment is asleep, and starts its pods for the next client.")
	} else {
		r.setAvailable(s)
		r.plan.At(guardWaitsUntil)
	}
	if !equality.Semantic.DeepEqual(r.d.Status, *s) {
		r.plan.UpdateStatus(resource, next)
	}
	return true
}

// dropOrder returns the old ReplicaSets in the order in which they lose their unavailable pods. That is normally the oldest first.
// During a wake, however, the version that has slept is known to work, and it is unavailable only because it is starting. So it
// comes last. It existed before the wake, and has the earliest revision unless a rollback has given it a new one.
func (r *observed) dropOrder() []*appsv1.ReplicaSet {
	sleep := appsleep.StatusOf(r.d)
	isWaking := sleep.Phase == appsleep.Waking || r.now.Sub(sleep.WokenAt) <= appsleep.MaxWait
	if !isWaking {
		return r.old
	}
	latestFirst := func(a, b *appsv1.ReplicaSet) int { return cmp.Compare(revisions.Of(b), revisions.Of(a)) }
	var createdSinceWake, existedBefore []*appsv1.ReplicaSet
	for _, rs := range slices.SortedStableFunc(slices.Values(r.old), latestFirst) {
		if rs.CreationTimestamp.Time.Before(sleep.Since) {
			existedBefore = append(existedBefore, rs)
		} else {
			createdSinceWake = append(createdSinceWake, rs)
		}
	}
	return slices.Concat(createdSinceWake, existedBefore)
}
