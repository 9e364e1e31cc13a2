package deployment

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/podrules"
)

const reasonFinished = "AllReplicasFinished"

// returnsToOldTemplate reports whether the new ReplicaSet is an earlier one, which has yet to get the next revision.
func (r *observed) returnsToOldTemplate() bool { return revisions.Of(r.new) < r.nextRevision() }

// deletePods deletes the matching pods of a ReplicaSet, and reports whether there were any.
func (r *rollout) deletePods(rs *appsv1.ReplicaSet, matches func(*corev1.Pod) bool) (found bool) {
	for _, pod := range r.state.pods(rs) {
		if pod.DeletionTimestamp == nil && matches(pod) {
			r.plan.Delete("pods", pod)
			found = true
		}
	}
	return found
}

// dropOldRuns deletes the finished pods of the old ReplicaSets, because kubectl logs would prefer them to those of the new one. It
// waits for a pod to end, since its ReplicaSet would replace it before that.
func (r *rollout) dropOldRuns() {
	for _, rs := range r.state.old {
		if len(composepod.FinishedReplicas(rs)) > 0 {
			r.deletePods(rs, func(pod *corev1.Pod) bool { return composepod.PodHasFinished(pod) && podrules.HasEnded(pod) })
		}
	}
}

// setFinished sets composepod.FinishedCondition. A Deployment that is scaled to 0 keeps it.
func (r *statusPlanner) setFinished(s *appsv1.DeploymentStatus) {
	var finished int32
	if r.state.new != nil && !r.state.returnsToOldTemplate() {
		finished = int32(len(composepod.FinishedReplicas(r.state.new)))
	}
	desired := *r.d.Spec.Replicas
	switch {
	case finished == 0 || finished < desired:
		s.Conditions = slices.DeleteFunc(s.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == composepod.FinishedCondition })
	case desired > 0:
		r.set(s, composepod.FinishedCondition, corev1.ConditionTrue, reasonFinished, "All replicas have exited with 0, and run again when the template changes.")
	}
}
