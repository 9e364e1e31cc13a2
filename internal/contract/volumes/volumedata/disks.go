package volumedata

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
)

// Volume has the records that exist under one name. Record is nil for a local volume. PV is nil for a volume snapshot, and
// for a disk image that has no PersistentVolume. Both are nil if the data has no record at all.
type Volume struct {
	Name   string
	PV     *corev1.PersistentVolume
	Record *copies.VolumeCopies
}

// Exists reports whether a record says where the volume's data is.
func (v Volume) Exists() bool {
	return v.Record != nil || v.PV != nil && localvolume.NodeOf(v.PV) != ""
}

func (v Volume) snapshot() bool { return v.Record != nil && v.Record.Spec.Snapshot }

// Claim returns the volume's PersistentVolumeClaim, or nil if it has none.
func (v Volume) Claim() *corev1.ObjectReference {
	if v.PV == nil || v.PV.Status.Phase == corev1.VolumeReleased {
		return nil
	}
	return v.PV.Spec.ClaimRef
}

// Spec returns the copies that the records list. A local volume is described as a sized volume, which also has a single
// copy. The volume must exist, and the caller may change the result.
func (v Volume) Spec() copies.Spec {
	if v.Record != nil {
		return v.Record.Spec.Clone()
	}
	only := copies.Copy{Node: localvolume.NodeOf(v.PV), State: copies.Current}
	if move := localvolume.MoveOf(v.PV); move.Active {
		only.MoveTo = move.To
	}
	return copies.Spec{Copies: []copies.Copy{only}}
}

// nodes returns the nodes of the copies that the records list. The volume must exist.
func (v Volume) nodes() (names []string) {
	for _, c := range v.Spec().Copies {
		names = append(names, c.Node)
	}
	return names
}

// Found is data that a node has reported.
type Found struct {
	Node string
	Data
}

// Disks holds the reports of all nodes.
type Disks struct {
	reports map[string]Report
	ready   map[string]bool
	byName  map[string][]Found
	byClaim map[types.NamespacedName][]Found
	missing map[onNode]bool
	stops   map[onNode]overflow.Stop
	around  Surroundings
}

// onNode is a volume's name on one node.
type onNode struct{ node, volume string }

// NewDisks reads the reports of the nodes.
func NewDisks(nodes iter.Seq[*corev1.Node]) Disks {
	d := Disks{
		reports: map[string]Report{},
		ready:   map[string]bool{},
		byName:  map[string][]Found{},
		byClaim: map[types.NamespacedName][]Found{},
		missing: map[onNode]bool{},
		stops:   map[onNode]overflow.Stop{},
	}
	for node := range nodes {
		d.ready[node.Name] = podrules.NodeReady(node)
		for volume, stop := range overflow.StopsOf(node) {
			d.stops[onNode{node.Name, volume}] = stop
		}
		report, reported := ReportOf(node)
		if !reported {
			continue
		}
		d.reports[node.Name] = report
		for _, name := range report.Missing {
			d.missing[onNode{node.Name, name}] = true
		}
		for _, data := range report.Data {
			d.byName[data.Volume] = append(d.byName[data.Volume], Found{Node: node.Name, Data: data})
		}
	}
	for _, name := range d.Names() {
		slices.SortFunc(d.byName[name], func(a, b Found) int { return cmp.Compare(a.Node, b.Node) })
		for _, f := range d.byName[name] {
			claim := types.NamespacedName{Namespace: f.Namespace, Name: f.Claim}
			d.byClaim[claim] = append(d.byClaim[claim], f)
		}
	}
	return d
}

// Exists reports whether the cluster has the node.
func (d Disks) Exists(node string) bool {
	_, exists := d.ready[node]
	return exists
}

// Ready reports whether the node exists and is Ready.
func (d Disks) Ready(node string) bool { return d.ready[node] }

// Report returns a node's report. reported is false if the node does not exist, or if its agent has not reported yet.
func (d Disks) Report(node string) (report Report, reported bool) {
	report, reported = d.reports[node]
	return report, reported
}

// Nodes returns the nodes that have a report, in alphabetical order.
func (d Disks) Nodes() []string { return slices.Sorted(maps.Keys(d.reports)) }

// Names returns the volumes that any report lists data for, in alphabetical order.
func (d Disks) Names() []string { return slices.Sorted(maps.Keys(d.byName)) }

// Missing reports whether a node says that it lacks the data which a record expects there.
func (d Disks) Missing(node, volume string) bool { return d.missing[onNode{node, volume}] }

// Actual returns the volume's copies, and marks those as Failed whose nodes report them as missing. The volume must exist.
func (d Disks) Actual(v Volume) copies.Spec {
	spec := v.Spec()
	for i := range spec.Copies {
		c := &spec.Copies[i]
		c.Problem = plaintext.OneLine(c.Problem) // a node has written it, and a second line could pass for a command
		if !c.Failed && d.Missing(c.Node, v.Name) {
			c.Failed = true
			c.Problem = cmp.Or(c.Problem, "the volume's files are missing on this node")
		}
	}
	return spec
}

// Lost reports whether the records do not lead to the volume's data. Either they have no copy left, or a restore has pointed
// them away from a node that still has the data. The volume must exist.
func (d Disks) Lost(v Volume) bool {
	_, isElsewhere := d.lastUsed(v)
	return isElsewhere || d.lacksCopies(v)
}

// lacksCopies reports whether every copy that a pod could use is missing, or was on a node that has been deleted.
func (d Disks) lacksCopies(v Volume) bool {
	spec := d.Actual(v)
	mayHaveData := func(c copies.Copy) bool {
		inUse := c.State == copies.Current || spec.Mirror != nil && c.State != copies.Retired && c.Size > 0
		return inUse && !c.Failed && d.Exists(c.Node)
	}
	return !slices.ContainsFunc(spec.Copies, mayHaveData)
}

// placesOf ranks the places where the data of a volume's claim may be, as if the nodes in without were gone.
func (d Disks) placesOf(v Volume, without []string) Places {
	ref := v.Claim()
	if ref == nil || LabelOf(v.PV).Ephemeral {
		return nil
	}
	return d.locate(types.NamespacedName{Namespace: ref.Namespace, Name: ref.Name}, v, without)
}

// Unused returns the data with the volume's name that its records do not use, ordered by node. It leaves out the copies that
// a move is creating or removing, unless the volume is lost and they may be all that is left.
func (d Disks) Unused(v Volume) []Found {
	found := slices.Clone(d.byName[v.Name])
	if len(found) == 0 || !v.Exists() {
		return found
	}
	spec := v.Spec()
	lost := d.Lost(v)
	return slices.DeleteFunc(found, func(f Found) bool {
		if f.Node == v.singleNode() && d.MayUseOldCopy(v) {
			return true // the report is from before the restore
		}
		if v.Record == nil {
			move := localvolume.MoveOf(v.PV)
			arriving := move.Active && move.To == f.Node
			expected := localvolume.NodeOf(v.PV) == f.Node || arriving
			return expected && !lost // the node has it under another path if its data directory was moved
		}
		own := spec.On(f.Node)
		switch {
		case own == nil:
			return false
		case own.State == copies.Current:
			return true
		case own.Size == 0: // the agent has not taken this data for the new copy
			return false
		case spec.Mirror != nil && own.State != copies.Retired:
			return true
		}
		return !lost
	})
}
