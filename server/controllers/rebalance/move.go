package rebalance

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// The reasons of the Events on a Deployment.
const (
	reasonStarted  = "Rebalancing"
	reasonMoved    = "Rebalanced"
	reasonCanceled = "RebalanceCanceled"
)

// minReadySeconds is the shortest time for which a stand-in must have been ready. It lets the proxies learn of the new pod,
// and catches a pod that crashes right after it starts.
const minReadySeconds = 10

// move is the unfinished move of one pod.
type move struct {
	podmove.Move
	// workload is nil if the original no longer belongs to a Deployment.
	*workload
	view     fsm.View
	now      time.Time
	original *corev1.Pod
	// standIn is nil until it has been created.
	standIn *corev1.Pod
}

// findMove returns the pod's move, or nil if the pod is not being rebalanced.
func findMove(v fsm.View, key fsm.Key, now time.Time) *move {
	stored, exists := v.Get(key)
	if !exists {
		return nil
	}
	original := stored.Value.(*corev1.Pod)
	m := &move{Move: podmove.Of(original), view: v, now: now, original: original, standIn: podmove.StandInOf(v, original)}
	if m.Cause != podmove.Rebalancing || !podutil.Active(original) {
		return nil
	}
	if d := owners.DeploymentOf(v, original); d != nil {
		rs := owners.ReplicaSetOf(v, original)
		m.workload = &workload{deployment: d, replicaSet: rs, replicas: podmove.Replicas(owners.Pods(v, rs))}
	}
	return m
}

// step plans the next step of the move, which may be to wait.
func (m *move) step(p *controllers.Plan, enabled bool) {
	if m.workload == nil {
		p.Update("pods", podmove.Cancel(m.original))
		return
	}
	if obstacle := m.obstacle(enabled); obstacle != "" {
		p.Update("pods", podmove.Cancel(m.original))
		p.Report(deployments, m.deployment, corev1.EventTypeNormal, reasonCanceled,
			fmt.Sprintf("Pod %s stays on node %s, because %s", m.original.Name, m.original.Spec.NodeName, obstacle))
		return
	}
	minReady := max(minReadySeconds, m.deployment.Spec.MinReadySeconds)
	if m.standIn == nil || !podutil.Available(m.standIn, minReady, m.now) || !m.allAvailable(m.now) || !budgetsAllow(m.view, m.original) {
		return
	}
	p.Delete("pods", m.original)
	p.Report(deployments, m.deployment, corev1.EventTypeNormal, reasonMoved, fmt.Sprintf("Replaced pod %s on node %s with pod %s on node %s",
		m.original.Name, m.original.Spec.NodeName, m.standIn.Name, m.standIn.Spec.NodeName))
}

// obstacle returns the reason why the move must be canceled, or "".
func (m *move) obstacle(enabled bool) string {
	isLate := m.now.Sub(m.Since) >= podmove.Timeout
	switch {
	case !enabled:
		return "rebalancing was turned off"
	case !allowsMoves(m.deployment) || onlyReplicaSet(m.view, m.deployment) != m.replicaSet:
		return "the Deployment has changed"
	case !failover.MovesUnnoticed(m.view, m.original):
		return "the pod may no longer be moved"
	case hasPodAddresses(m.view, m.deployment):
		return "other services may be using its address"
	case m.standIn == nil && m.Rejection != "":
		return "the new pod was rejected: " + m.Rejection
	case isLate && !budgetsAllow(m.view, m.original):
		return "a disruption budget did not allow stopping it in time"
	case isLate:
		return "the new pod or another replica did not become ready in time"
	case m.standIn == nil:
		return ""
	case hasFailedToStart(m.standIn):
		return "the new pod failed to start"
	}
	return m.placementObstacle()
}

// placementObstacle returns the reason why the scheduler's decision does not spread the replicas better, or "".
func (m *move) placementObstacle() string {
	if podmove.HasNoRoom(m.standIn, m.now) {
		return "no node can run the new pod"
	}
	target := m.standIn.Spec.NodeName
	if target == "" {
		return ""
	}
	counts := countByNode(m.replicas)
	if !evensOut(counts[m.original.Spec.NodeName], counts[target]) {
		return fmt.Sprintf("the new pod was scheduled on node %s, which does not spread the replicas better", target)
	}
	if _, stable := stableSince(volumeutil.Node(m.view, target), m.now); !stable {
		return fmt.Sprintf("the new pod's node %s is cordoned, or has not been Ready for long enough", target)
	}
	return ""
}

// hasFailedToStart reports whether a container has crashed or cannot get its image. Such a pod should not hold up other moves.
func hasFailedToStart(pod *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
		return s.RestartCount > 0 || s.State.Waiting != nil && s.State.Waiting.Reason == "ImagePullBackOff"
	})
}
