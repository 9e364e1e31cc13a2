package deployment

import (
	"cmp"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// trialAnnotations describe the last trial of a ReplicaSet.
var trialAnnotations = []string{guard.StateAnnotation, guard.EvidenceAnnotation, guard.PodAnnotation, guard.DoubtAnnotation}

// belongsToOneSet reports whether an annotation belongs to one ReplicaSet. kubectl rollout undo copies those to the Deployment, from
// where they must not spread.
func belongsToOneSet(annotation string) bool {
	return annotation == composepod.FinishedReplicasAnnotation || slices.Contains(trialAnnotations, annotation) ||
		slices.ContainsFunc(faults, func(f fault) bool { return f.annotation == annotation })
}

// proven returns the old ReplicaSets that a guard may keep.
func (r *observed) proven() []*appsv1.ReplicaSet {
	return slices.DeleteFunc(slices.Clone(r.old), func(rs *appsv1.ReplicaSet) bool { return guard.StateOf(rs.Annotations).IsUnproven() })
}

// held returns the state of the new ReplicaSet if a guard holds the rollout back, and "" otherwise.
func (r *observed) held() guard.State {
	if r.new == nil || !guard.Applies(r.d) {
		return ""
	}
	state := guard.StateOf(r.new.Annotations)
	if !state.IsUnproven() || len(r.proven()) == 0 {
		return ""
	}
	return state
}

func (r *observed) hasReadyPod(rs *appsv1.ReplicaSet) bool {
	return slices.ContainsFunc(r.pods(rs), func(pod *corev1.Pod) bool { return podutil.Active(pod) && podutil.Ready(pod) })
}

// resetTrial sets the annotations of a ReplicaSet that is about to become the newest revision, or whose guard was turned off.
// A rollback to a version that has served before needs no trial.
func (r *observed) resetTrial(annotations map[string]string) {
	state := guard.StateOf(annotations)
	hasRolledOut := r.new != nil && !state.IsUnproven()
	if hasRolledOut && r.returnsToOldTemplate() {
		clearFaults(annotations) // its earlier verdict must not lift a later rejection of the same spec
	}
	if hasRolledOut && state != guard.Undecided && state != guard.Skipped {
		return
	}
	for _, name := range trialAnnotations {
		delete(annotations, name)
	}
	if !guard.Applies(r.d) {
		return
	}
	// Without a ready old pod there is no trial, because a repair must not wait. A spec that was rejected is hardly a repair.
	wasRejected := !hasRolledOut && r.markIfRejected(annotations)
	proven := r.proven()
	if slices.ContainsFunc(proven, r.hasReadyPod) || wasRejected && len(proven) > 0 {
		annotations[guard.StateAnnotation] = string(guard.Trying)
	}
}

// hold gives all desired replicas to the old version. The new one gets one extra pod while it is being tried.
func (r *rollout) hold(state guard.State) {
	remaining := *r.d.Spec.Replicas
	sizes := map[*appsv1.ReplicaSet]int32{}
	if state == guard.Trying {
		sizes[r.state.new] = min(1, remaining)
	}
	proven := r.state.proven()
	kept := slices.MaxFunc(proven, func(a, b *appsv1.ReplicaSet) int {
		return cmp.Or(cmp.Compare(r.state.available(a), r.state.available(b)), cmp.Compare(revisions.Of(a), revisions.Of(b)))
	})
	// The pods that serve come first, because another old version may be one whose pods cannot start.
	serving := min(r.state.available(kept), remaining)
	for _, rs := range proven {
		if rs != kept {
			sizes[rs] = min(*rs.Spec.Replicas, remaining-serving)
			remaining -= sizes[rs]
		}
	}
	sizes[kept] = remaining
	for _, rs := range r.state.all {
		if sizes[rs] > 0 || *rs.Spec.Replicas > 0 {
			r.resize(rs, sizes[rs])
		}
	}
}

// setGuard writes the conditions of a rollout that is held back, and reports whether it is. A rejection uses the reason of an
// exceeded deadline, because that is the only one for which kubectl rollout status and Argo CD report a failure.
func (r *statusPlanner) setGuard(s *appsv1.DeploymentStatus) (isHeld bool) {
	switch state := r.state.held(); state {
	case guard.Trying:
		message := fmt.Sprintf("Revision %d is being tried on one pod.", revisions.Of(r.state.new))
		r.set(s, guard.Condition, corev1.ConditionUnknown, string(state), message)
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonUpdated, message)
		return true
	case guard.Rejected:
		evidence := cmp.Or(r.state.new.Annotations[guard.EvidenceAnnotation], "no reason was given")
		message := fmt.Sprintf("Revision %d was rejected: %s.", revisions.Of(r.state.new), evidence)
		r.set(s, guard.Condition, corev1.ConditionFalse, string(state), message)
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionFalse, reasonDeadline, message)
		return true
	}
	s.Conditions = slices.DeleteFunc(s.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == guard.Condition })
	return false
}

// wasHeld reports whether the stored status says that a guard holds the rollout back.
func (r *statusPlanner) wasHeld() bool { return condition(&r.d.Status, guard.Condition) != nil }
