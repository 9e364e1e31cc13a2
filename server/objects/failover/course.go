package failover

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// Course is what happens to a pod whose node is lost or not ready. A pod's own toleration still decides when it is evicted.
type Course int

// The courses.
const (
	// Wait keeps the pod for KubernetesSeconds, because replacing it would lose data, could run it twice, or would not help.
	Wait Course = iota
	// StandIn keeps the pod for KubernetesSeconds too, and starts a stand-in at once.
	StandIn
	// Evict deletes the pod after its default toleration, so that its controller replaces it.
	Evict
	// Fence replaces the pod as soon as its lost node must have killed it.
	Fence
)

// CourseOf returns the course for a pod on a node that has failed.
func CourseOf(v fsm.View, pod *corev1.Pod, node *corev1.Node) Course {
	s := storageOf(&pod.Spec)
	switch {
	case !IsReplaceable(v, pod), fence.Exclusive(pod) && !fence.Fenced(pod):
		return Wait
	case MayHaveStandIn(v, pod) && !fitsFailedNodes(pod) && !LacksQuota(v, pod):
		return StandIn
	case s.isOnlyScratch(), mustStopFirst(v, pod):
		return Wait
	case fence.Lost(node) && fence.Exclusive(pod):
		return Fence
	case fence.Lost(node) && blocksVolume(v, pod), volumeutil.CanLeave(v, pod) != nil:
		return Wait
	}
	return Evict
}

// LeavesAtShutdown reports whether a pod should terminate when its node shuts down, instead of waiting for it to return. The pod is
// then known to have stopped, so it only matters that a replacement can start at once, and would lack none of its files.
func LeavesAtShutdown(v fsm.View, pod *corev1.Pod) bool {
	hasStandIn := podmove.IsMoving(pod)
	return !hasStandIn && IsReplaceable(v, pod) && !storageOf(&pod.Spec).isOnlyScratch() && volumeutil.CanLeave(v, pod) == nil
}

// fitsFailedNodes reports whether the scheduler could put the pod's stand-in on a failed node, where it would need a stand-in again.
func fitsFailedNodes(pod *corev1.Pod) bool {
	return nodeselector.Tolerated(pod, &corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule}) ||
		nodeselector.Tolerated(pod, &corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule})
}

// LacksQuota reports whether a quota has no room for the pod's stand-in.
func LacksQuota(v fsm.View, pod *corev1.Pod) bool {
	return podmove.Of(pod).ExceedsQuota && podmove.StandInOf(v, pod) == nil
}

// mustStopFirst reports whether the pod's Deployment forbids two pods at once. A replicated volume enforces that by itself,
// because the old pod can no longer write once the other copy has taken over.
func mustStopFirst(v fsm.View, pod *corev1.Pod) bool {
	if !isRecreated(v, pod) {
		return false
	}
	isReplicated := func(pv *corev1.PersistentVolume) bool {
		record := volumeutil.RecordOf(v, pv)
		return record != nil && record.Spec.Mirror != nil
	}
	return !slices.ContainsFunc(claimedVolumes(v, pod), isReplicated)
}

func isRecreated(v fsm.View, pod *corev1.Pod) bool {
	d := owners.DeploymentOf(v, pod)
	return d != nil && d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType
}

// DelaysUpdate reports whether a Recreate update has deleted the pod, and is waiting for it to stop.
func DelaysUpdate(v fsm.View, pod *corev1.Pod, now time.Time) bool {
	if pod.DeletionTimestamp == nil || !isRecreated(v, pod) || IsAbandoned(v, pod, now) {
		return false
	}
	sets := owners.Controlled[*appsv1.ReplicaSet](v, owners.DeploymentOf(v, pod))
	return !slices.ContainsFunc(sets, func(rs *appsv1.ReplicaSet) bool { return *rs.Spec.Replicas > 0 })
}

// IsAbandoned reports whether a Recreate update may go on although the pod is not known to have stopped. It waits for a lost node as
// long as an eviction would. It waits forever for a pinned pod, whose successor could only run beside it.
func IsAbandoned(v fsm.View, pod *corev1.Pod, now time.Time) bool {
	node := volumeutil.Node(v, pod.Spec.NodeName)
	if pod.DeletionTimestamp == nil || node == nil || !fence.Lost(node) {
		return false
	}
	lostFor := now.Sub(podrules.NodeReadyCondition(node).LastTransitionTime.Time)
	return lostFor >= KubernetesSeconds*time.Second && Movable(v, pod)
}

// blocksVolume reports whether the pod's node has a volume attached that its replacement would need and cannot share.
func blocksVolume(v fsm.View, pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool {
		if volume.PersistentVolumeClaim == nil { // a replacement gets ephemeral volumes of its own
			return false
		}
		pv := volumeutil.CSIVolume(v, pod.Namespace, volume.PersistentVolumeClaim.ClaimName)
		return pv != nil && volumeutil.SingleNode(pv) && volumeutil.Attachment(v, pv, pod.Spec.NodeName) != nil
	})
}
