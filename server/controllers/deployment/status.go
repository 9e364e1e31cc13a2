package deployment

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// The reasons in a Deployment's conditions, as kubectl rollout status reads them.
const (
	reasonAvailable   = "MinimumReplicasAvailable"
	reasonUnavailable = "MinimumReplicasUnavailable"
	reasonNewReady    = "NewReplicaSetAvailable"
	reasonNewCreated  = "NewReplicaSetCreated"
	reasonNewFound    = "FoundNewReplicaSet"
	reasonNewRefused  = "ReplicaSetCreateError"
	reasonUpdated     = "ReplicaSetUpdated"
	reasonDeadline    = "ProgressDeadlineExceeded"
	reasonPaused      = "DeploymentPaused"
	reasonResumed     = "DeploymentResumed"
)

// statusPlanner plans the Deployment's status.
type statusPlanner struct {
	d     *appsv1.Deployment
	state *observed
	plan  *controllers.Plan
}

func (r *statusPlanner) writeStatus() {
	if r.deploymentChanged() {
		return
	}
	next := r.d.DeepCopy()
	s := &next.Status
	setCounts(s, r.state.all, r.state.new)
	s.ObservedGeneration = r.d.Generation
	r.setAvailable(s)
	isHeld := r.setGuard(s)
	if !isHeld {
		r.setProgressing(s)
	}
	r.setFailure(s)
	r.setFinished(s)
	r.setRejections(s)
	if !equality.Semantic.DeepEqual(r.d.Status, *s) {
		r.plan.UpdateStatus(resource, next)
	}
}

// deploymentChanged reports whether this plan already changes the Deployment. If so, the status waits for the next plan.
func (r *statusPlanner) deploymentChanged() bool {
	for _, ch := range r.plan.Changes {
		if ch.Resource == resource && ch.Event.Reason == "" {
			return true
		}
	}
	return false
}

// setCounts fills in the replica counts of the status from those of the ReplicaSets.
func setCounts(s *appsv1.DeploymentStatus, all []*appsv1.ReplicaSet, newSet *appsv1.ReplicaSet) {
	s.Replicas = 0
	s.ReadyReplicas = 0
	s.AvailableReplicas = 0
	s.UpdatedReplicas = 0
	s.TerminatingReplicas = nil
	for _, rs := range all {
		s.Replicas += rs.Status.Replicas
		s.ReadyReplicas += rs.Status.ReadyReplicas
		s.AvailableReplicas += rs.Status.AvailableReplicas
		if n := rs.Status.TerminatingReplicas; n != nil {
			s.TerminatingReplicas = ptr.To(*n + ptr.Deref(s.TerminatingReplicas, 0))
		}
	}
	if newSet != nil {
		s.UpdatedReplicas = newSet.Status.Replicas
	}
	s.UnavailableReplicas = max(0, desiredTotal(all)-s.AvailableReplicas)
}

// complete reports whether all desired pods have the current template and are available, and no other pods are left.
func (r *observed) complete() bool {
	var s appsv1.DeploymentStatus
	setCounts(&s, r.all, r.new)
	want := *r.d.Spec.Replicas
	return s.UpdatedReplicas == want && s.Replicas == want && s.AvailableReplicas == want &&
		r.d.Status.ObservedGeneration >= r.d.Generation
}

func (r *statusPlanner) setAvailable(s *appsv1.DeploymentStatus) {
	if s.AvailableReplicas >= *r.d.Spec.Replicas-r.state.maxUnavailable() {
		r.set(s, appsv1.DeploymentAvailable, corev1.ConditionTrue, reasonAvailable, "Deployment has minimum availability.")
		return
	}
	r.set(s, appsv1.DeploymentAvailable, corev1.ConditionFalse, reasonUnavailable,
		"Deployment does not have minimum availability.")
}

func (r *statusPlanner) setProgressing(s *appsv1.DeploymentStatus) {
	if r.d.Spec.ProgressDeadlineSeconds == nil {
		return
	}
	previous := condition(&r.d.Status, appsv1.DeploymentProgressing)
	name := newReplicaSetName(r.d)
	if r.state.new != nil {
		name = r.state.new.Name
	}
	switch {
	case r.d.Spec.Paused:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionUnknown, reasonPaused, "Deployment is paused")
	case previous != nil && previous.Reason == reasonPaused:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionUnknown, reasonResumed, "Deployment is resumed")
	case previous == nil && r.state.new != nil:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonNewFound, fmt.Sprintf("Found new replica set %q", name))
	case previous == nil:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonNewCreated,
			fmt.Sprintf("Created new replica set %q", name))
	case r.state.complete():
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonNewReady,
			fmt.Sprintf("ReplicaSet %q has successfully progressed.", name))
	case previous.Reason == reasonNewReady && s.Replicas == s.UpdatedReplicas && r.state.new != nil:
		// The rollout had finished before a pod was lost or the Deployment was scaled. That is not a new rollout, so it
		// has no deadline.
	case progressed(&r.d.Status, s) || previous.Reason == reasonNewReady || r.wasHeld():
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonUpdated,
			fmt.Sprintf("ReplicaSet %q is progressing.", name))
		condition(s, appsv1.DeploymentProgressing).LastUpdateTime = metav1.NewTime(r.state.now.Truncate(time.Second))
		r.watchDeadline(r.state.now)
	case previous.Reason != reasonDeadline:
		r.checkDeadline(s, previous, name)
	}
}

// setFailure copies the ReplicaFailure condition from a ReplicaSet whose pods were rejected, preferring the new one.
func (r *statusPlanner) setFailure(s *appsv1.DeploymentStatus) {
	all := r.state.all
	if r.state.new != nil {
		all = append([]*appsv1.ReplicaSet{r.state.new}, r.state.old...)
	}
	for _, rs := range all {
		for _, c := range rs.Status.Conditions {
			if c.Type == appsv1.ReplicaSetReplicaFailure {
				r.set(s, appsv1.DeploymentReplicaFailure, c.Status, c.Reason, c.Message)
				return
			}
		}
	}
	s.Conditions = slices.DeleteFunc(s.Conditions, func(c appsv1.DeploymentCondition) bool {
		return c.Type == appsv1.DeploymentReplicaFailure
	})
}

// createRejected plans the condition which reports that the new ReplicaSet itself was rejected.
func (r *statusPlanner) createRejected(v fsm.View, err error) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(fsm.Key{Resource: resource, Namespace: r.d.Namespace, Name: r.d.Name})
	if !ok || stored.Value.GetUID() != r.d.UID || r.d.Spec.ProgressDeadlineSeconds == nil {
		return p
	}
	next := stored.Value.(*appsv1.Deployment).DeepCopy()
	r.set(&next.Status, appsv1.DeploymentProgressing, corev1.ConditionFalse, reasonNewRefused,
		fmt.Sprintf("Failed to create new replica set %q: %v", newReplicaSetName(r.d), err))
	if !equality.Semantic.DeepEqual(stored.Value.(*appsv1.Deployment).Status, next.Status) {
		p.UpdateStatus(resource, next)
	}
	return p
}

// progressed reports whether more pods are up to date, ready or available than before, or fewer old ones are left.
func progressed(previous, current *appsv1.DeploymentStatus) bool {
	return current.UpdatedReplicas > previous.UpdatedReplicas || current.ReadyReplicas > previous.ReadyReplicas ||
		current.AvailableReplicas > previous.AvailableReplicas ||
		current.Replicas-current.UpdatedReplicas < previous.Replicas-previous.UpdatedReplicas
}

func (r *observed) deadline() time.Duration {
	return time.Duration(*r.d.Spec.ProgressDeadlineSeconds) * time.Second
}

func (r *statusPlanner) watchDeadline(since time.Time) { r.plan.At(since.Add(r.state.deadline())) }

func (r *statusPlanner) checkDeadline(s *appsv1.DeploymentStatus, previous *appsv1.DeploymentCondition, name string) {
	if r.state.now.Before(previous.LastUpdateTime.Add(r.state.deadline())) {
		r.watchDeadline(previous.LastUpdateTime.Time)
		return
	}
	r.set(s, appsv1.DeploymentProgressing, corev1.ConditionFalse, reasonDeadline,
		fmt.Sprintf("ReplicaSet %q has timed out progressing.", name))
}

func condition(s *appsv1.DeploymentStatus, t appsv1.DeploymentConditionType) *appsv1.DeploymentCondition {
	for i := range s.Conditions {
		if s.Conditions[i].Type == t {
			return &s.Conditions[i]
		}
	}
	return nil
}

// set updates a condition. Its timestamps only change if the condition does.
func (r *statusPlanner) set(s *appsv1.DeploymentStatus, t appsv1.DeploymentConditionType, status corev1.ConditionStatus,
	reason, message string) {
	now := metav1.NewTime(r.state.now.Truncate(time.Second))
	c := condition(s, t)
	if c == nil {
		s.Conditions = append(s.Conditions, appsv1.DeploymentCondition{Type: t, LastTransitionTime: now})
		c = &s.Conditions[len(s.Conditions)-1]
	}
	if c.Status == status && c.Reason == reason && c.Message == message {
		return
	}
	if c.Status != status {
		c.LastTransitionTime = now
	}
	c.Status = status
	c.Reason = reason
	c.Message = message
	c.LastUpdateTime = now
}
