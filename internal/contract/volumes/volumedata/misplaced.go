package volumedata

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// LastUsedOnAnnotation is written by a restore that points a volume with a single copy to a node that it has left since. Its
// value is the node where the volume was in use last. No agent mounts the volume until an adoption has removed the annotation,
// because the first node may still have an outdated copy. The annotation is on the volume's Locator.
const LastUsedOnAnnotation = "volumes.holt.dev/last-used-on"

// Locator returns the object that says which node has the data, or nil if the volume has no records.
func (v Volume) Locator() metav1.Object {
	switch {
	case v.Record != nil:
		return v.Record
	case v.PV != nil:
		return v.PV
	}
	return nil
}

// LastUsedOn returns the node in the volume's LastUsedOnAnnotation, or "" if it has none.
func (v Volume) LastUsedOn() string {
	if !v.Exists() {
		return ""
	}
	return v.Locator().GetAnnotations()[LastUsedOnAnnotation]
}

// CheckNotMisplaced fails if pods must stay away from a volume because of its LastUsedOnAnnotation.
func CheckNotMisplaced(locator metav1.Object) error {
	node := locator.GetAnnotations()[LastUsedOnAnnotation]
	if node == "" {
		return nil
	}
	return fmt.Errorf("a restore has pointed volume %s to this node, but it was last used on node %s; "+
		"run holt volume list to see the holt volume adopt command that fixes this", locator.GetName(), node)
}

// singleNode returns the node that the records of a volume with a single copy point to.
func (v Volume) singleNode() string {
	for _, c := range v.Spec().Copies {
		if c.State == copies.Current {
			return c.Node
		}
	}
	return ""
}

// lastUsed returns the data on the node in the volume's LastUsedOnAnnotation. found is false unless that node reports it.
func (d Disks) lastUsed(v Volume) (data Found, found bool) {
	node := v.LastUsedOn()
	i := slices.IndexFunc(d.byName[v.Name], func(f Found) bool { return f.Node == node })
	if i < 0 || node == v.singleNode() {
		return Found{}, false
	}
	return d.byName[v.Name][i], true
}

// MayUseOldCopy reports whether the volume has a LastUsedOnAnnotation, and the node that its records point to may have a copy.
func (d Disks) MayUseOldCopy(v Volume) bool { return v.LastUsedOn() != "" && !d.lacksCopies(v) }

// misplaced judges a volume that has a LastUsedOnAnnotation. ok is false if neither of the two nodes has its data.
func (d Disks) misplaced(v Volume) (verdict Verdict, ok bool) {
	own := v.singleNode()
	verdict.Health = copies.Unavailable
	verdict.Reason = fmt.Sprintf("a restore has pointed it to node %s, but it was last used on node %s", own, v.LastUsedOn())
	last, found := d.lastUsed(v)
	switch {
	case found:
		verdict.Reason += "; " + DescribeHolders([]Found{last})
		verdict.Next = d.warnOfFormerData(v) + "point the volume to that data"
		verdict.Command = AdoptCommand(v, []Found{last})
		if d.MayUseOldCopy(v) && d.Ready(own) {
			verdict.Next += "; to use the older copy instead, adopt it with --node " + own + " --replace"
		}
	case d.MayUseOldCopy(v):
		verdict.Reason += ", which does not report its data"
		verdict.Next = "if that node is off or its disk is not mounted, bring it back; otherwise use the older copy on node " + own
		verdict.Command = AdoptCommand(v, []Found{{Node: own}}) + " --replace"
	default:
		return Verdict{}, false
	}
	return verdict, true
}
