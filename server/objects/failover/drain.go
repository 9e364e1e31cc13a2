package failover

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// DrainTakesAppDown reports whether the pod is ready, and its app has no ready pod on another node that is not cordoned. The app's
// other pods on cordoned nodes do not count, because a drain evicts them at the same time. Neither does the pod's stand-in.
func DrainTakesAppDown(v fsm.View, pod *corev1.Pod) bool {
	if !Replica(pod) || !isServing(pod) {
		return false
	}
	for _, other := range owners.PodsOfSameApp(v, pod) {
		isDrained := other.Spec.NodeName == pod.Spec.NodeName || isCordoned(v, other)
		if isServing(other) && !isDrained && podmove.SlotID(other) != podmove.SlotID(pod) {
			return false
		}
	}
	return true
}

// DrainsWithStandIn reports whether the pod's eviction first starts a stand-in, and waits for it.
func DrainsWithStandIn(v fsm.View, pod *corev1.Pod) bool {
	return isCordoned(v, pod) && podrules.NodeReady(volumeutil.Node(v, pod.Spec.NodeName)) && DrainTakesAppDown(v, pod) && MayHaveStandIn(v, pod)
}

// IsStrandedByDrain reports whether the pod's node is cordoned, and no other node could run the pod's replacement.
func IsStrandedByDrain(v fsm.View, pod *corev1.Pod) bool {
	return isCordoned(v, pod) && !Movable(v, pod)
}

func isServing(pod *corev1.Pod) bool { return podutil.Active(pod) && podutil.Ready(pod) }

func isCordoned(v fsm.View, pod *corev1.Pod) bool {
	node := volumeutil.Node(v, pod.Spec.NodeName)
	return node != nil && node.Spec.Unschedulable
}
