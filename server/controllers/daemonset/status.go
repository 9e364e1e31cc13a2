package daemonset

import (
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/podrules/podutil"
)

func (s *planner) writeStatus() {
	next := s.ds.DeepCopy()
	was := &s.ds.Status
	next.Status = appsv1.DaemonSetStatus{ObservedGeneration: s.ds.Generation, CollisionCount: was.CollisionCount, Conditions: was.Conditions}
	for _, node := range s.nodes {
		if node.exists {
			s.count(&next.Status, node)
		}
	}
	next.Status.NumberUnavailable = next.Status.DesiredNumberScheduled - next.Status.NumberAvailable
	if !equality.Semantic.DeepEqual(*was, next.Status) {
		s.plan.UpdateStatus(resource, next)
	}
}

// count adds a node to the status. Only the node's oldest pod is considered.
func (s *planner) count(status *appsv1.DaemonSetStatus, node *nodeState) {
	if !node.shouldRun {
		if len(node.pods) > 0 {
			status.NumberMisscheduled++
		}
		return
	}
	status.DesiredNumberScheduled++
	if len(node.pods) == 0 {
		return
	}
	status.CurrentNumberScheduled++
	pod := node.pods[0]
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
