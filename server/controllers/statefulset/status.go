package statefulset

import (
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"
)

func (s *set) writeStatus() {
	next := s.sts.DeepCopy()
	status := &next.Status
	s.count(status)
	status.ObservedGeneration = s.sts.Generation
	status.CurrentRevision = s.current.name
	status.UpdateRevision = s.update.name
	if status.CollisionCount == nil {
		status.CollisionCount = new(int32)
	}
	if want := *s.sts.Spec.Replicas; status.UpdatedReplicas == want && status.ReadyReplicas == want && status.Replicas == want {
		status.CurrentReplicas = status.UpdatedReplicas
		status.CurrentRevision = status.UpdateRevision
	}
	if !equality.Semantic.DeepEqual(s.sts.Status, *status) {
		s.plan.UpdateStatus(resource, next)
	}
}

func (s *set) count(status *appsv1.StatefulSetStatus) {
	status.Replicas = 0
	status.ReadyReplicas = 0
	status.AvailableReplicas = 0
	status.CurrentReplicas = 0
	status.UpdatedReplicas = 0
	for _, pod := range s.pods {
		status.Replicas++
		if ready(pod) {
			status.ReadyReplicas++
		}
		if s.available(pod) {
			status.AvailableReplicas++
		}
		if terminating(pod) {
			continue
		}
		if hasRevision(pod, s.current.name) {
			status.CurrentReplicas++
		}
		if hasRevision(pod, s.update.name) {
			status.UpdatedReplicas++
		}
	}
}
