package replicatedvolume

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// stallTimeout is how long a primary may take to close a volume without pods, or to reach its peer after a reboot.
// Taking the volume from such a primary costs a resync.
const stallTimeout = 15 * time.Second

// switchPrimary makes the primary's peer the new primary, if there is a reason to and the old primary can give the volume
// up. It reports whether it changed the record.
func (v volume) switchPrimary() bool {
	s := &v.record.Spec
	primary := s.On(s.Mirror.Primary)
	peer := s.PeerOf(s.Mirror.Primary)
	stalledSince := v.stalled
	v.stalled = time.Time{}
	if primary == nil || peer == nil || peer.State != copies.Current {
		return false
	}

	primaryPods := v.podsOn(primary.Node)
	neededOnPeer := slices.ContainsFunc(v.podsOn(peer.Node), podutil.Active)
	neededOnPrimary := slices.ContainsFunc(primaryPods, podutil.Active)
	node := v.node(primary.Node)
	lost := node == nil || fence.Lost(node)
	open := s.Mirror.InUse && !lost && primary.State == copies.Current && !primary.Waiting

	why := ""
	waitForTimeout := open
	switch {
	case primary.State != copies.Current: // only a Current primary can confirm its peer
		why = "the copy on node " + primary.Node + " is " + string(primary.State)
	case !v.usable(peer.Node):
		return false
	case lost && (neededOnPeer || !neededOnPrimary):
		why = "node " + primary.Node + " is lost"
	case primary.Failed:
		why = "the copy on node " + primary.Node + " has failed"
	case neededOnPeer && !neededOnPrimary:
		why = "a pod on that node needs the volume"
	case primary.Waiting:
		why = "the copy on node " + primary.Node + " is waiting for its peer and cannot reach it"
		waitForTimeout = true
	case neededOnPrimary:
		return false
	case mustLeave(primary, peer):
		why = "the copy on node " + primary.Node + " is being moved"
	default:
		return false
	}

	if open && len(primaryPods) > 0 {
		return false
	}
	if waitForTimeout {
		v.stalled = cmp.Or(stalledSince, v.now)
		if !v.reached(v.stalled.Add(stallTimeout)) {
			return false
		}
	}
	s.NamePrimary(peer.Node)
	v.write(corev1.EventTypeNormal, "PrimaryChanged", "Node %s is now the primary because %s", peer.Node, why)
	return true
}

// mustLeave reports whether the primary should switch from a copy to its peer. If both copies are being moved, the standby
// moves first.
func mustLeave(own, peer *copies.Copy) bool {
	return own.Failed || (own.MoveTo != "" && peer.MoveTo == "")
}

// pods returns the pods that have a node and may use the volume, including terminating pods.
func (v volume) pods() (all []*corev1.Pod) {
	c := v.claim()
	if c == nil {
		return nil
	}
	for o := range v.view.ByIndex("pods", kinds.ByClaim, c.Namespace+"/"+c.Name) {
		if pod := o.Value.(*corev1.Pod); pod.Spec.NodeName != "" && !podrules.HasEnded(pod) && volumeutil.Uses(pod, c) {
			all = append(all, pod)
		}
	}
	return all
}

func (v volume) podsOn(node string) []*corev1.Pod {
	return slices.DeleteFunc(v.pods(), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != node })
}
