package replicaset

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
)

func (r *replicas) writeStatus() {
	next := r.currentStatus()
	if next.Replicas >= *r.rs.Spec.Replicas {
		next.Conditions = withoutFailure(next.Conditions)
	}
	if !equality.Semantic.DeepEqual(r.rs.Status, next) {
		r.plan.UpdateStatus(r.resource, r.withStatus(r.stored, &next))
	}
}

// currentStatus computes the status from the pods. It schedules another plan for when a ready pod becomes available.
func (r *replicas) currentStatus() appsv1.ReplicaSetStatus {
	s := *r.rs.Status.DeepCopy()
	// A finished replica counts as available, because kubectl rollout status and Argo CD would otherwise wait for it forever.
	finished := composepod.FinishedCount(r.rs)
	s.Replicas = int32(len(r.active)) + finished
	s.FullyLabeledReplicas = finished
	s.ReadyReplicas = finished
	s.AvailableReplicas = finished
	s.ObservedGeneration = r.rs.Generation
	if r.countsTerminating {
		s.TerminatingReplicas = ptr.To(int32(len(r.terminating)))
	}
	template := labels.SelectorFromSet(r.rs.Spec.Template.Labels)
	for _, pod := range r.active {
		if template.Matches(labels.Set(pod.Labels)) {
			s.FullyLabeledReplicas++
		}
		if !podutil.Ready(pod) {
			continue
		}
		s.ReadyReplicas++
		if podutil.Available(pod, r.rs.Spec.MinReadySeconds, r.now) {
			s.AvailableReplicas++
		} else if at, ready := podutil.AvailableAt(pod, r.rs.Spec.MinReadySeconds); ready {
			r.plan.At(at)
		}
	}
	r.hideTrial(&s)
	return s
}

// reportCreateFailure sets the ReplicaFailure condition after a pod could not be created. The condition stays until no
// pods are missing.
func (r *replicas) reportCreateFailure(v fsm.View, err error) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(r.key())
	if !ok || stored.Value.GetUID() != r.rs.UID {
		return p
	}
	s := *r.read(stored.Value).Status.DeepCopy()
	if slices.ContainsFunc(s.Conditions, isFailure) {
		return p
	}
	s.Conditions = append(s.Conditions, appsv1.ReplicaSetCondition{Type: appsv1.ReplicaSetReplicaFailure,
		Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(r.now.Truncate(time.Second)),
		Reason: "FailedCreate", Message: problem.Tag(err)})
	p.UpdateStatus(r.resource, r.withStatus(stored.Value, &s))
	return p
}

func (r *replicas) key() fsm.Key {
	return fsm.Key{Resource: r.resource, Namespace: r.rs.Namespace, Name: r.rs.Name}
}

func isFailure(c appsv1.ReplicaSetCondition) bool { return c.Type == appsv1.ReplicaSetReplicaFailure }

func withoutFailure(all []appsv1.ReplicaSetCondition) []appsv1.ReplicaSetCondition {
	return slices.DeleteFunc(all, isFailure)
}
