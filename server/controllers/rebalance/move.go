package rebalance

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/podmove"
)

// The reasons of the Events on a Deployment.
const (
	reasonStarted  = "Rebalancing"
	reasonMoved    = "Rebalanced"
	reasonCanceled = "RebalanceCanceled"
)

// minReadySeconds is the shortest time for which a replacement must have been ready. It lets the proxies learn of the new pod,
// and catches a pod that crashes right after it starts.
const minReadySeconds = 10

// move is a replacement whose old pod is still active.
type move struct {
	*workload
	view             fsm.View
	now              time.Time
	old, replacement *corev1.Pod
}

// workloadOf returns the workload of a pod, or nil if the pod does not belong to a Deployment.
func workloadOf(v fsm.View, pod *corev1.Pod) *workload {
	rs := controllerOf[*appsv1.ReplicaSet](v, pod, replicaSets)
	if rs == nil {
		return nil
	}
	d := controllerOf[*appsv1.Deployment](v, rs, deployments)
	if d == nil {
		return nil
	}
	return &workload{deployment: d, replicaSet: rs, pods: podsOf(v, rs)}
}

// findMove returns the unfinished move in which the pod is the replacement, or nil.
func findMove(v fsm.View, key fsm.Key, now time.Time) *move {
	replacement := get[*corev1.Pod](v, key)
	if replacement == nil || !podutil.Active(replacement) || !now.Before(podmove.Expiry(replacement)) {
		return nil
	}
	w := workloadOf(v, replacement)
	if w == nil {
		return nil
	}
	old := podmove.Replaced(replacement, w.pods)
	if old == nil {
		return nil
	}
	return &move{workload: w, view: v, now: now, old: old, replacement: replacement}
}

// step plans the next step of the move, which may be to wait.
func (m *move) step(p *controllers.Plan, enabled bool) {
	replicas, extra := podmove.Split(m.pods, *m.replicaSet.Spec.Replicas, m.now)
	if extra != m.replacement {
		m.keepBoth(p)
		return
	}
	isUnready := func(pod *corev1.Pod) bool { return podutil.Active(pod) && !podutil.Ready(pod) }
	if podutil.Ready(m.replacement) && slices.ContainsFunc(replicas, isUnready) {
		return // deleting either pod would leave too few ready ones; if this lasts, the ReplicaSet deletes the unready pod
	}
	if obstacle := m.obstacle(replicas, enabled); obstacle != "" {
		p.Delete("pods", m.replacement)
		m.recordCancellation(p, m.old, obstacle)
		return
	}
	minReady := max(minReadySeconds, m.deployment.Spec.MinReadySeconds)
	if !podutil.Available(m.replacement, minReady, m.now) || !m.allAvailable(replicas, m.now) || !m.chargeBudgets(p) {
		return
	}
	p.Delete("pods", m.old)
	p.Report(deployments, m.deployment, corev1.EventTypeNormal, reasonMoved, fmt.Sprintf("Replaced pod %s on node %s with pod %s on node %s",
		m.old.Name, m.old.Spec.NodeName, m.replacement.Name, m.replacement.Spec.NodeName))
}

// keepBoth ends a move whose replacement has become a replica, because the Deployment has grown or has lost another pod.
func (m *move) keepBoth(p *controllers.Plan) {
	replica := m.replacement.DeepCopy()
	delete(replica.Annotations, podmove.ReplacesAnnotation)
	p.Update("pods", replica)
	m.recordCancellation(p, m.old, "the Deployment needs the new pod as well")
}

// obstacle returns the reason why the move must be canceled, or "".
func (m *move) obstacle(replicas []*corev1.Pod, enabled bool) string {
	switch {
	case !enabled:
		return "rebalancing was turned off"
	case !allowsMoves(m.deployment) || onlyReplicaSet(m.view, m.deployment) != m.replicaSet:
		return "the Deployment has changed"
	case isProxyBackend(m.view, m.deployment):
		return "a proxy may be using its address"
	case hasFailedToStart(m.replacement):
		return "the new pod failed to start"
	case m.now.Sub(m.replacement.CreationTimestamp.Time) < podmove.Timeout:
		return m.placementObstacle(replicas)
	case podutil.Ready(m.replacement):
		return "a disruption budget did not allow stopping it in time"
	}
	return "the new pod did not become ready in time"
}

// placementObstacle returns the reason why the scheduler's decision does not spread the replicas better, or "".
func (m *move) placementObstacle(replicas []*corev1.Pod) string {
	target := m.replacement.Spec.NodeName
	if target == "" {
		if c := podutil.Condition(m.replacement, corev1.PodScheduled); c != nil && c.Reason == corev1.PodReasonUnschedulable {
			return "no node can run the new pod"
		}
		return ""
	}
	counts := countByNode(replicas)
	if !evensOut(counts[m.old.Spec.NodeName], counts[target]) {
		return fmt.Sprintf("the new pod was scheduled on node %s, which does not spread the replicas better", target)
	}
	node := get[*corev1.Node](m.view, fsm.Key{Resource: "nodes", Name: target})
	if _, stable := stableSince(node, m.now); !stable {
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

// chargeBudgets reports whether all budgets of the old pod have stored its disruption. If not, it charges them, provided that
// all of them allow it. The pod must wait for the next plan then, because a concurrent eviction can make those writes fail.
func (m *move) chargeBudgets(p *controllers.Plan) (paid bool) {
	var charged []*policyv1.PodDisruptionBudget
	for _, o := range pdb.Of(m.view, m.old) {
		budget := o.Value.(*policyv1.PodDisruptionBudget)
		if !pdb.Costs(budget, m.old, m.now) {
			continue
		}
		budget = budget.DeepCopy()
		if pdb.Spend(budget, m.old, m.now) != nil {
			return false
		}
		charged = append(charged, budget)
	}
	for _, budget := range charged {
		p.UpdateStatus(pdb.Resource, budget)
	}
	return len(charged) == 0
}

// recordCancellation records why a pod stays. If the plan has a change, the Event depends on the success of the last one.
func (w *workload) recordCancellation(p *controllers.Plan, old *corev1.Pod, reason string) {
	record := p.Report
	if len(p.Changes) == 0 {
		record = p.Record
	}
	record(deployments, w.deployment, corev1.EventTypeNormal, reasonCanceled,
		fmt.Sprintf("Pod %s stays on node %s, because %s", old.Name, old.Spec.NodeName, reason))
}
