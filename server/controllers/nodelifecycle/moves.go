package nodelifecycle

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
)

// recoveryTime is how long an original has to become available after its node has returned.
const recoveryTime = failover.KubernetesSeconds * time.Second

// planMove starts and ends the moves that depend on the state of the pod's node. Package rebalance ends its own.
func (l *lifecycle) planMove(v fsm.View, p *controllers.Plan, pod *corev1.Pod, node *corev1.Node, now time.Time) {
	move := podmove.Of(pod)
	taint := healthTaint(node)
	switch {
	case move.Cause == podmove.NodeFailure:
		if podrules.NodeReady(node) {
			awaitRecovery(v, p, pod, later(move.Since, podrules.NodeReadyCondition(node).LastTransitionTime.Time), now)
		}
	case taint != nil && l.needsStandIn(v, pod, node, taint, now):
		l.requestStandIn(v, p, pod, node, taint, now)
	case podmove.IsMoving(pod) && move.Cause != podmove.Rebalancing:
		cancelAbandonedDrain(p, pod, node, move, now)
	}
}

// healthTaint returns the taint which says that the node has failed, or nil. No stand-in may start before the node has it,
// because the scheduler could choose the same node.
//
// A node that is shutting down has no NoExecute taint, because its agent stops the pods in order. Its pods need stand-ins all the same.
func healthTaint(node *corev1.Node) *corev1.Taint {
	if isShuttingDown(node) {
		return &corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoExecute}
	}
	i := slices.IndexFunc(node.Spec.Taints, func(t corev1.Taint) bool { return failover.HealthTaint(t.Key) && evicts(&t, node) })
	if i < 0 {
		return nil
	}
	return &node.Spec.Taints[i]
}

// needsStandIn is false for a pod that tolerates the failure forever, because its author does not want it replaced.
func (l *lifecycle) needsStandIn(v fsm.View, pod *corev1.Pod, node *corev1.Node, taint *corev1.Taint, now time.Time) bool {
	_, forever := tolerates(pod, taint, l.defaultSeconds, false, now)
	return !forever && failover.CourseOf(v, pod, node) == failover.StandIn
}

// standInTime waits for the same outages as an eviction. A node that reports itself as not ready is still serving, and may only
// be starting, so it also gets the default toleration. An announced shutdown leaves no doubt.
func (l *lifecycle) standInTime(v fsm.View, node *corev1.Node, taint *corev1.Taint, now time.Time) time.Time {
	if isShuttingDown(node) {
		return now
	}
	due := l.outages.holdUntil(v, node, now)
	if taint.Key == corev1.TaintNodeNotReady {
		due = later(due, addedAt(taint, time.Time{}, now).Add(time.Duration(l.defaultSeconds)*time.Second))
	}
	return due
}

func (l *lifecycle) requestStandIn(v fsm.View, p *controllers.Plan, pod *corev1.Pod, node *corev1.Node, taint *corev1.Taint, now time.Time) {
	if due := l.standInTime(v, node, taint, now); now.Before(due) {
		p.At(due)
		return
	}
	p.Update("pods", podmove.Start(pod, podmove.NodeFailure, now))
	p.Report("pods", pod, corev1.EventTypeNormal, "StandInRequested",
		"Starting another pod while node "+node.Name+" is not ready; this pod stays if the node returns in time")
}

// awaitRecovery keeps an original that is available again. If it does not recover, it gives way to a stand-in that works. If
// neither works, the fault is the app's, and the original keeps its files.
func awaitRecovery(v fsm.View, p *controllers.Plan, pod *corev1.Pod, returned, now time.Time) {
	var minReady int32
	if rs := owners.ReplicaSetOf(v, pod); rs != nil {
		minReady = rs.Spec.MinReadySeconds
	}
	availableAt, isReady := podutil.AvailableAt(pod, minReady)
	giveUpAt := returned.Add(recoveryTime)
	switch {
	case podutil.Available(pod, minReady, now):
		p.Update("pods", podmove.Cancel(pod))
		p.Report("pods", pod, corev1.EventTypeNormal, "PodRecovered", "The pod is ready again, so it no longer needs a stand-in")
	case isReady:
		p.At(availableAt)
	case now.Before(giveUpAt):
		p.At(giveUpAt)
	case podmove.IsCovered(v, pod, now):
		p.Delete("pods", pod)
		p.Report("pods", pod, corev1.EventTypeNormal, "ReplacedByStandIn", "Deleting pod, which has not become ready since its node returned")
	default:
		p.Update("pods", podmove.Cancel(pod))
	}
}

// cancelAbandonedDrain keeps a pod whose eviction has not been repeated. The eviction API has only started its move.
func cancelAbandonedDrain(p *controllers.Plan, pod *corev1.Pod, node *corev1.Node, move podmove.Move, now time.Time) {
	expiry := move.Since.Add(podmove.Timeout)
	if node.Spec.Unschedulable && now.Before(expiry) {
		p.At(expiry)
		return
	}
	p.Update("pods", podmove.Cancel(pod))
}
