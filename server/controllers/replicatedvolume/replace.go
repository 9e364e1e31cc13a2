package replicatedvolume

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// failureDelay is the minimum time between replacements of failed copies, because a new copy on a broken disk fails at
// once.
const failureDelay = time.Minute

// withdrawMove cancels a move whose target cannot take the copy. The copy would otherwise stay disconnected.
func (v volume) withdrawMove() bool {
	for i := range v.record.Spec.Copies {
		c := &v.record.Spec.Copies[i]
		if to := c.MoveTo; to != "" {
			if why := v.whyUnfit(to); why != "" {
				c.MoveTo = ""
				v.write(corev1.EventTypeWarning, "MoveWithdrawn", "The copy on node %s was not moved because node %s %s", c.Node, to, why)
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
			v.blocked("NoNodeForCopy", "The copy on node %s must be replaced because %s, but no node is available: %s", from, why, v.whyNoThirdNode())
			return false
		}
	}
	// A Retired copy on the target node starts from scratch. The server generates a secret to replace the empty one.
	s.Copies = slices.DeleteFunc(s.Copies, func(c copies.Copy) bool { return c.Node == to && c.State == copies.Retired })
	s.Replace(from, to, "")
	if to != from {
		volumeutil.ChooseEncryption(v.view, v.record)
	}
	v.room.Take(v.record.Name, s)
	v.replaced = v.now
	v.write(corev1.EventTypeNormal, "CopyReplaced", "A new copy on node %s replaces the copy on node %s because %s", to, from, why)
	return true
}

// whyReplace returns the reason to replace a copy, or "" if the copy should stay for now.
func (v volume) whyReplace(c *copies.Copy) string {
	switch node := v.node(c.Node); {
	case c.MoveTo != "":
		return "it is being moved"
	case node == nil:
		return "its node was removed"
	case c.Failed && v.reached(v.replaced.Add(failureDelay)):
		return "it has failed"
	case !podrules.NodeReady(node) && v.replacementDue(node):
		return "its node has not been Ready for 10 minutes"
	}
	return ""
}

// replacementDue reports whether an unready node has had its time to come back. That time also restarts when the primary's
// node changes its readiness, so after an outage of both nodes the standby gets the full period to follow the primary.
func (v volume) replacementDue(node *corev1.Node) bool {
	if !v.reached(readinessChangedAt(node).Add(copies.ReplaceAfter)) {
		return false
	}
	primary := v.node(v.record.Spec.Mirror.Primary)
	return v.reached(readinessChangedAt(primary).Add(copies.ReplaceAfter))
}

// readinessChangedAt returns when the node's readiness last changed.
func readinessChangedAt(node *corev1.Node) time.Time {
	if c := podrules.NodeReadyCondition(node); c != nil {
		return c.LastTransitionTime.Time
	}
	return node.CreationTimestamp.Time
}

// thirdNode returns the best node for a new copy, or "". A Retired copy rules out its node only if that copy has failed.
func (v volume) thirdNode() string {
	s := v.record.Spec.Clone()
	s.Copies = slices.DeleteFunc(s.Copies, func(c copies.Copy) bool { return c.State == copies.Retired && !c.Failed })
	return v.room.Standby(&s, v.claim())
}

// whyUnfit explains why a node cannot take a new copy, or returns "". The text follows the words "node NAME".
func (v volume) whyUnfit(node string) string {
	if c := v.record.Spec.On(node); c != nil && (c.State != copies.Retired || c.Failed) {
		return "already has a copy"
	}
	if !v.ready(node) {
		return "is not Ready"
	}
	return v.room.Refusal(node, &v.record.Spec)
}

// whyNoThirdNode explains why thirdNode has found no node.
func (v volume) whyNoThirdNode() string {
	var all []string
	for o := range v.view.List("nodes", "") {
		if v.record.Spec.On(o.Name) == nil && len(all) < 3 {
			all = append(all, "node "+o.Name+" "+cmp.Or(v.whyUnfit(o.Name), "is cordoned, or is outside the StorageClass's allowedTopologies"))
		}
	}
	return cmp.Or(strings.Join(all, "; "), "there is no third node; add one")
}
