package replicatedvolume

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/podrules"
)

// failurePause spaces the replacements of failed copies, because a new copy on a broken disk fails at once.
const failurePause = time.Minute

// withdrawMove cancels a move whose target cannot take the copy. The copy would otherwise stay disconnected.
func (v volume) withdrawMove() bool {
	for i := range v.record.Spec.Copies {
		c := &v.record.Spec.Copies[i]
		if to := c.MoveTo; to != "" {
			if why := v.refusal(to); why != "" {
				c.MoveTo = ""
				v.write(corev1.EventTypeWarning, "MoveWithdrawn", "The copy on node %s stays, because node %s %s", c.Node, to, why)
				return true
			}
		}
	}
	return false
}

// replaceStale replaces the primary's peer, if that is Stale and will not be resynced.
func (v volume) replaceStale() bool {
	s := &v.record.Spec
	old := s.PeerOf(s.Mirror.Primary)
	if old == nil || old.State != copies.Stale || !v.usable(s.Mirror.Primary) {
		return false
	}
	from := old.Node
	to := old.MoveTo
	why := v.whyReplace(old)
	if why == "" {
		return false
	}
	if to == "" {
		to = v.thirdNode()
		if to == "" && old.Failed && v.ready(from) {
			to = from
		} else if to == "" {
			v.blocked("NoNodeForCopy", "The copy on node %s is not replaced, although %s: %s", from, why, v.refusals())
			return false
		}
	}
	// A Retired copy on the target begins anew. The server draws a secret in place of the empty one.
	s.Copies = slices.DeleteFunc(s.Copies, func(c copies.Copy) bool { return c.Node == to && c.State == copies.Retired })
	s.Replace(from, to, "")
	v.room.Take(v.record.Name, s)
	v.replaced = v.now
	v.write(corev1.EventTypeNormal, "CopyReplaced", "A new copy on node %s replaces the copy on node %s, because %s", to, from, why)
	return true
}

// whyReplace is empty if the copy is to stay for now.
func (v volume) whyReplace(c *copies.Copy) string {
	switch node := v.node(c.Node); {
	case c.MoveTo != "":
		return "it is to move"
	case node == nil:
		return "its node was removed"
	case c.Failed && v.reached(v.replaced.Add(failurePause)):
		return "it has failed"
	// After an outage of both nodes, the standby gets its whole time to follow the primary.
	case !podrules.NodeReady(node) && v.reached(changed(node).Add(copies.ReplaceAfter)) &&
		v.reached(changed(v.node(v.record.Spec.Mirror.Primary)).Add(copies.ReplaceAfter)):
		return "its node has been away for 10 minutes"
	}
	return ""
}

// changed returns when the node's readiness last changed.
func changed(node *corev1.Node) time.Time {
	if c := podrules.NodeReadyCondition(node); c != nil {
		return c.LastTransitionTime.Time
	}
	return node.CreationTimestamp.Time
}

// thirdNode returns the best node for a new copy, or nothing. A Retired copy bars its node only if that copy has failed.
func (v volume) thirdNode() string {
	s := v.record.Spec.Clone()
	s.Copies = slices.DeleteFunc(s.Copies, func(c copies.Copy) bool { return c.State == copies.Retired && !c.Failed })
	return v.room.Standby(&s, v.claim())
}

// refusal says why a node cannot take a new copy, or nothing. The text follows the words "node NAME".
func (v volume) refusal(node string) string {
	if c := v.record.Spec.On(node); c != nil && (c.State != copies.Retired || c.Failed) {
		return "has a copy already"
	} else if !v.ready(node) {
		return "is not Ready"
	}
	return v.room.Refusal(node, &v.record.Spec)
}

// refusals explains why thirdNode has found no node.
func (v volume) refusals() string {
	var all []string
	for o := range v.view.List("nodes", "") {
		if v.record.Spec.On(o.Name) == nil && len(all) < 3 {
			all = append(all, "node "+o.Name+" "+cmp.Or(v.refusal(o.Name), "is cordoned, or outside the class's topologies"))
		}
	}
	return cmp.Or(strings.Join(all, "; "), "there is no third node; add one")
}
