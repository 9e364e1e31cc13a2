package replicatedvolume

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// stallTimeout is how long a primary may take to close a volume without pods, or to meet its peer after a reboot.
// Taking the volume from such a primary costs a resync.
const stallTimeout = 15 * time.Second

// namePrimary makes the primary's peer the primary, if there is a reason and the primary can let go.
func (v volume) namePrimary() bool {
	s := &v.record.Spec
	old := s.On(s.Mirror.Primary)
	peer := s.PeerOf(s.Mirror.Primary)
	since := v.stalled
	v.stalled = time.Time{}
	if old == nil || peer == nil || peer.State != copies.Current {
		return false
	}
	there := v.podsOn(old.Node)
	wanted := slices.ContainsFunc(v.podsOn(peer.Node), podutil.Active)
	kept := slices.ContainsFunc(there, podutil.Active)
	node := v.node(old.Node)
	lost := node == nil || fence.Lost(node)
	open := s.Mirror.InUse && !lost && old.State == copies.Current && !old.Waiting
	why := ""
	patient := open
	switch {
	case old.State != copies.Current: // only a Current primary can confirm its peer
		why = "the copy on node " + old.Node + " is " + string(old.State)
	case !v.usable(peer.Node):
		return false
	case lost && (wanted || !kept):
		why = "node " + old.Node + " is lost"
	case old.Failed:
		why = "the copy on node " + old.Node + " has failed"
	case wanted && !kept:
		why = "a pod needs the volume there"
	case old.Waiting:
		why = "the copy on node " + old.Node + " waits for its peer, and does not reach it"
		patient = true
	case kept:
		return false
	case mustLeave(old, peer):
		why = "the copy on node " + old.Node + " is to move"
	default:
		return false
	}
	if open && len(there) > 0 {
		return false
	}
	if patient {
		v.stalled = cmp.Or(since, v.now)
		if !v.reached(v.stalled.Add(stallTimeout)) {
			return false
		}
	}
	s.NamePrimary(peer.Node)
	v.write(corev1.EventTypeNormal, "PrimaryChanged", "Node %s is the primary now, because %s", peer.Node, why)
	return true
}

// mustLeave reports whether the primary should go from a copy to its peer. If both copies are to move, the standby moves first.
func mustLeave(own, peer *copies.Copy) bool {
	return own.Failed || own.MoveTo != "" && peer.MoveTo == ""
}

// pods returns the pods that have a node and may use the volume, also those that are terminating.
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
