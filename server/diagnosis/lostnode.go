package diagnosis

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// lostNode adds a finding if the pod's node is missing or not ready, and reports whether it did.
func (v visit) lostNode(pod *corev1.Pod) bool {
	if pod.Spec.NodeName == "" {
		return false
	}
	next := v.at(nodes, "", pod.Spec.NodeName)
	switch n, allowed := read[*corev1.Node](next); {
	case !allowed && isOnLostNode(pod, apps.PodStatusOf(v.View, pod, v.Now)): // the pod's state already reveals this
		v.fail("its node "+pod.Spec.NodeName+" is down"+v.tieToNode(pod), "ask an administrator to start the node", v.kubectl("describe"))
	case !allowed, n != nil && podrules.NodeReady(n):
		return false
	case n == nil:
		next.fail("does not exist", "wait until the cluster has deleted the pod; if you have set its nodeName yourself, fix or remove that", "")
	default:
		v.amend(func() { next.unreadyNode(n) }, func(f *holtapi.Finding) bool {
			if tie := v.tieToNode(pod); tie != "" {
				f.Cause = strings.TrimSuffix(f.Cause, ".") + tie
			}
			return true
		})
	}
	return true
}

func isOnLostNode(pod *corev1.Pod, status apps.PodStatus) bool {
	return status.State == apps.Unknown || pod.DeletionTimestamp != nil && status.Faulty
}

// tieToNode returns a clause for a pod that cannot leave its node, or is not replaced yet, or "".
func (v visit) tieToNode(pod *corev1.Pod) string {
	for _, name := range podrules.VolumeClaims(pod) {
		claim := volumeutil.Claim(v.View, pod.Namespace, name)
		if claim == nil || !v.mayQuietly("get", v.keyOf(claims, name)) {
			continue
		}
		pv := volumeutil.Volume(v.View, claim.Spec.VolumeName)
		if pv != nil && volumeutil.IsBuiltIn(pv) && volumeutil.RecordsOf(v.View, pv).Spec().Mirror == nil {
			return "; the data of " + label(claims, name) + " is on that node, so the pod cannot move"
		}
	}
	node := volumeutil.Node(v.View, pod.Spec.NodeName)
	switch {
	case node == nil || !failover.Movable(v.View, pod):
	case failover.DelaysUpdate(v.View, pod, v.Now):
		return "; the Recreate update starts no new pod until this one is known to have stopped, or its node has been lost for 5 minutes"
	case !podutil.Active(pod):
	case fence.Exclusive(pod) && !fence.Fenced(pod):
		return "; the pod is not fenced, so it is not replaced while it may still be running"
	case failover.CourseOf(v.View, pod, node) == failover.Wait:
		return "; by default the pod is kept for 5 minutes unless you delete it, because replacing it could lose its files or run it twice"
	}
	return ""
}
