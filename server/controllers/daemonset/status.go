package daemonset

import (
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/podrules/podutil"
)

func (s *set) writeStatus() {
	next := s.ds.DeepCopy()
	was := &s.ds.Status
	next.Status = appsv1.DaemonSetStatus{ObservedGeneration: s.ds.Generation, CollisionCount: was.CollisionCount, Conditions: was.Conditions}
	for _, at := range s.places {
		if at.exists {
			s.count(&next.Status, at)
		}
	}
	next.Status.NumberUnavailable = next.Status.DesiredNumberScheduled - next.Status.NumberAvailable
	if !equality.Semantic.DeepEqual(*was, next.Status) {
		s.plan.UpdateStatus(resource, next)
	}
}

// count adds a node, by its oldest pod.
func (s *set) count(status *appsv1.DaemonSetStatus, at *place) {
	if !at.wanted {
		if len(at.pods) > 0 {
			status.NumberMisscheduled++
		}
		return
	}
	status.DesiredNumberScheduled++
	if len(at.pods) == 0 {
		return
	}
	status.CurrentNumberScheduled++
	pod := at.pods[0]
	if podutil.Ready(pod) {
		status.NumberReady++
		if s.available(pod) {
			status.NumberAvailable++
		}
	}
	if s.updated(pod) {
		status.UpdatedNumberScheduled++
	}
}
