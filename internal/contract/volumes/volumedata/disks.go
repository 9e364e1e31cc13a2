package volumedata

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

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
	missing map[place]bool
	stops   map[place]overflow.Stop
}

// place is a volume's name on one node.
type place struct{ node, volume string }

// NewDisks reads the reports of the nodes.
func NewDisks(nodes iter.Seq[*corev1.Node]) Disks {
	d := Disks{
		reports: map[string]Report{},
		ready:   map[string]bool{},
		byName:  map[string][]Found{},
		missing: map[place]bool{},
		stops:   map[place]overflow.Stop{},
	}
	for node := range nodes {
		d.ready[node.Name] = podrules.NodeReady(node)
		for volume, stop := range overflow.StopsOf(node) {
			d.stops[place{node.Name, volume}] = stop
		}
		report, reported := ReportOf(node)
		if !reported {
			continue
		}
		d.reports[node.Name] = report
		for _, name := range report.Missing {
			d.missing[place{node.Name, name}] = true
		}
		for _, data := range report.Data {
			d.byName[data.Volume] = append(d.byName[data.Volume], Found{Node: node.Name, Data: data})
		}
	}
	for _, found := range d.byName {
		slices.SortFunc(found, func(a, b Found) int { return cmp.Compare(a.Node, b.Node) })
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
func (d Disks) Missing(node, volume string) bool { return d.missing[place{node, volume}] }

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

// formerData returns the data outside the trash that has another name than the volume, but is labeled with its claim. The
// claim has used that data at some time. The result is ordered by name and node.
func (d Disks) formerData(v Volume) (all []Found) {
	ref := v.Claim()
	if ref == nil || ref.Name == "" || LabelOf(v.PV).Ephemeral {
		return nil
	}
	for _, name := range d.Names() {
		for _, f := range d.byName[name] {
			sameClaim := f.Namespace == ref.Namespace && f.Claim == ref.Name
			isSnapshot := f.Image != nil && f.Image.Snapshot
			if sameClaim && name != v.Name && !isSnapshot && !f.InTrash() {
				all = append(all, f)
			}
		}
	}
	return all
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
