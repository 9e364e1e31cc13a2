package volumeutil

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
)

// NodesReady returns the argument of copies.Spec.Health.
func NodesReady(v fsm.View) func(string) bool {
	return func(name string) bool {
		node := Node(v, name)
		return node != nil && podrules.NodeReady(node)
	}
}

// Replicated returns the records of a pod's replicated volumes.
func Replicated(v fsm.View, pod *corev1.Pod) (records []*copies.VolumeCopies) {
	for _, name := range podrules.VolumeClaims(pod) {
		if c := Claim(v, pod.Namespace, name); c != nil {
			if r := Record(v, c.Spec.VolumeName); r != nil && r.Spec.Mirror != nil {
				records = append(records, r)
			}
		}
	}
	return records
}

// CanLeave returns nil if a replacement of the pod could use its replicated volumes on another node, and otherwise the reason.
// It ignores a volume that the pod's own node cannot use either. It does not consider room for the pod.
func CanLeave(v fsm.View, pod *corev1.Pod) error {
	own := pod.Spec.NodeName
	ready := NodesReady(v)
	target := ""
	for _, r := range Replicated(v, pod) {
		peer := r.Spec.PeerOf(own)
		if peer == nil {
			continue
		}
		unusableOnBoth := !r.Spec.Serves(own) && !r.Spec.Usable(peer.Node, ready)
		if unusableOnBoth || r.Spec.Mirror.Restored {
			continue
		}
		switch health := r.Spec.Health(ready); {
		case !r.Spec.Usable(peer.Node, ready):
			return fmt.Errorf("its volume %s is %s: %s", r.Name, health.Health, health.Reason)
		case peer.MoveTo != "" && r.Spec.Usable(own, ready):
			return fmt.Errorf("the other copy of its volume %s is moving to node %s", r.Name, peer.MoveTo)
		case target != "" && target != peer.Node:
			return fmt.Errorf("the other copies of its volumes are split between nodes %s and %s, so neither node can run the pod; see holt volume move", target, peer.Node)
		case !Available(Node(v, peer.Node)) || !admits(Node(v, peer.Node), pod):
			return fmt.Errorf("node %s has the other copy of the pod's volume %s, but that node is cordoned, tainted or not selected by the pod", peer.Node, r.Name)
		}
		target = peer.Node
	}
	return nil
}
