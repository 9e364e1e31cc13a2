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

// report plans the Deployment's status.
type report struct {
	d     *appsv1.Deployment
	state *observed
	plan  *controllers.Plan
}

func (r *report) writeStatus() {
	if r.statusPlanned() {
		return
	}
	next := r.d.DeepCopy()
	s := &next.Status
	counts(s, r.state.all, r.state.new)
	s.ObservedGeneration = r.d.Generation
	r.setAvailable(s)
	r.setProgressing(s)
	r.setFailure(s)
	if !equality.Semantic.DeepEqual(r.d.Status, *s) {
		r.plan.UpdateStatus(resource, next)
	}
}

// statusPlanned reports whether the Deployment itself is changed by this plan; the status follows with the next.
func (r *report) statusPlanned() bool {
	for _, ch := range r.plan.Changes {
		if ch.Resource == resource && ch.Event.Reason == "" {
			return true
		}
	}
	return false
}

func counts(s *appsv1.DeploymentStatus, all []*appsv1.ReplicaSet, present *appsv1.ReplicaSet) {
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
	if present != nil {
		s.UpdatedReplicas = present.Status.Replicas
	}
	s.UnavailableReplicas = max(0, specSum(all)-s.AvailableReplicas)
}

// complete reports whether all wanted pods are of the present template and available, and no other is left.
func (r *observed) complete() bool {
	var s appsv1.DeploymentStatus
	counts(&s, r.all, r.new)
	want := *r.d.Spec.Replicas
	return s.UpdatedReplicas == want && s.Replicas == want && s.AvailableReplicas == want &&
		r.d.Status.ObservedGeneration >= r.d.Generation
}

func (r *report) setAvailable(s *appsv1.DeploymentStatus) {
	if s.AvailableReplicas >= *r.d.Spec.Replicas-r.state.maxUnavailable() {
		r.set(s, appsv1.DeploymentAvailable, corev1.ConditionTrue, reasonAvailable, "Deployment has minimum availability.")
		return
	}
	r.set(s, appsv1.DeploymentAvailable, corev1.ConditionFalse, reasonUnavailable,
		"Deployment does not have minimum availability.")
}

func (r *report) setProgressing(s *appsv1.DeploymentStatus) {
	if r.d.Spec.ProgressDeadlineSeconds == nil {
		return
	}
	was := condition(&r.d.Status, appsv1.DeploymentProgressing)
	name := newReplicaSetName(r.d)
	if r.state.new != nil {
		name = r.state.new.Name
	}
	switch {
	case r.d.Spec.Paused:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionUnknown, reasonPaused, "Deployment is paused")
	case was != nil && was.Reason == reasonPaused:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionUnknown, reasonResumed, "Deployment is resumed")
	case was == nil && r.state.new != nil:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonNewFound, fmt.Sprintf("Found new replica set %q", name))
	case was == nil:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonNewCreated,
			fmt.Sprintf("Created new replica set %q", name))
	case r.state.complete():
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonNewReady,
			fmt.Sprintf("ReplicaSet %q has successfully progressed.", name))
	case was.Reason == reasonNewReady && s.Replicas == s.UpdatedReplicas && r.state.new != nil:
		// A pod was lost, or others are wanted, after the rollout was done: that is no rollout, and has no deadline.
	case progressed(&r.d.Status, s) || was.Reason == reasonNewReady:
		r.set(s, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonUpdated,
			fmt.Sprintf("ReplicaSet %q is progressing.", name))
		condition(s, appsv1.DeploymentProgressing).LastUpdateTime = metav1.NewTime(r.state.now.Truncate(time.Second))
		r.watchDeadline(r.state.now)
	case was.Reason != reasonDeadline:
		r.checkDeadline(s, was, name)
	}
}

// setFailure passes on what a ReplicaSet says about pods that were refused; the new one has the first word.
func (r *report) setFailure(s *appsv1.DeploymentStatus) {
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

// refused says that the new ReplicaSet itself was refused.
func (r *report) refused(v fsm.View, err error) controllers.Plan {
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
func progressed(was, is *appsv1.DeploymentStatus) bool {
	return is.UpdatedReplicas > was.UpdatedReplicas || is.ReadyReplicas > was.ReadyReplicas ||
		is.AvailableReplicas > was.AvailableReplicas ||
		is.Replicas-is.UpdatedReplicas < was.Replicas-was.UpdatedReplicas
}

func (r *observed) deadline() time.Duration {
	return time.Duration(*r.d.Spec.ProgressDeadlineSeconds) * time.Second
}

func (r *report) watchDeadline(since time.Time) { r.plan.At(since.Add(r.state.deadline())) }

func (r *report) checkDeadline(s *appsv1.DeploymentStatus, was *appsv1.DeploymentCondition, name string) {
	if r.state.now.Before(was.LastUpdateTime.Add(r.state.deadline())) {
		r.watchDeadline(was.LastUpdateTime.Time)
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

// set changes a condition; its times change only if it does.
func (r *report) set(s *appsv1.DeploymentStatus, t appsv1.DeploymentConditionType, status corev1.ConditionStatus,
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
