package amend

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// present is the state that the restore replaces. Its objects are shared with the store, and must not be changed.
type present struct {
	*objects
	disks volumedata.Disks
	// sameCluster is set if the backup has this state's history. Only then does a missing record say anything about data.
	sameCluster bool
	// allReport is set if every node's report is current.
	allReport bool
	// These maps find CSI volumes and snapshots, whose data an administrator can register again under another name.
	volumesByHandle  map[handle][]*corev1.PersistentVolume
	contentsByHandle map[handle][]*content
}

// handle identifies data at a CSI driver.
type handle struct{ driver, id string }

func newPresent(view *fsm.View) *present {
	p := &present{objects: newObjects(), allReport: true,
		volumesByHandle: map[handle][]*corev1.PersistentVolume{}, contentsByHandle: map[handle][]*content{}}
	if view != nil {
		for _, resource := range resources {
			for o := range view.List(resource, "") {
				p.add(o.Key, o.Value)
			}
		}
		if o, exists := view.Get(podRangesKey); exists {
			p.add(o.Key, o.Value)
		}
	}
	p.disks = volumedata.NewDisks(maps.Values(p.nodes))
	for node := range p.nodes {
		p.allReport = p.allReport && p.reportIsCurrent(node)
	}
	for _, pv := range p.volumes {
		id := handleOfVolume(pv)
		p.volumesByHandle[id] = append(p.volumesByHandle[id], pv)
	}
	for _, c := range p.contents {
		id := handleOfContent(c)
		p.contentsByHandle[id] = append(p.contentsByHandle[id], c)
	}
	return p
}

// handleOfVolume identifies a volume that has no CSI driver by its name.
func handleOfVolume(pv *corev1.PersistentVolume) handle {
	if pv.Spec.CSI == nil {
		return handle{id: pv.Name}
	}
	return handle{pv.Spec.CSI.Driver, pv.Spec.CSI.VolumeHandle}
}

// sameVolumes returns the present PersistentVolumes with the name or the data of pv.
func (p *present) sameVolumes(pv *corev1.PersistentVolume) []*corev1.PersistentVolume {
	same := slices.Clone(p.volumesByHandle[handleOfVolume(pv)])
	if named := p.volumes[pv.Name]; named != nil {
		same = append(same, named)
	}
	return same
}

// reportIsComplete reports whether the node's last report covers its whole disk. The node may be down.
func (p *present) reportIsComplete(node string) bool {
	report, reported := p.disks.Report(node)
	return reported && report.Problem == "" && report.Omitted == 0
}

// reportIsCurrent reports whether the node has no data beyond what the records and its report say.
func (p *present) reportIsCurrent(node string) bool {
	report, _ := p.disks.Report(node)
	return p.reportIsComplete(node) && p.disks.Ready(node) && report.Restored.IsZero()
}

// reported returns the data with this name that the nodes report, whether or not it has a record.
func (p *present) reported(name string) []volumedata.Found {
	return p.disks.Unused(volumedata.Volume{Name: name})
}

// adoptedSinceReport reports whether a record uses data that the node still lists as unused. The record then knows better which
// claim the data belongs to. Data in the trash does not count, because an adoption has it reported as kept first.
func (p *present) adoptedSinceReport(node string, data volumedata.Data) bool {
	if data.InTrash() || !holds(inUse(p.recorded(data.Volume)), node) {
		return false
	}
	isOnNode := func(f volumedata.Found) bool { return f.Node == node }
	return !slices.ContainsFunc(p.disks.Unused(p.volume(data.Volume)), isOnNode)
}

// holdings returns what the nodes hold for a volume, with at most one entry for each node.
func (p *present) holdings(name string) []holding {
	record := p.records[name]
	all := slices.DeleteFunc(p.recorded(name), func(h holding) bool {
		report, _ := p.disks.Report(h.Node)
		failed := record != nil && record.Spec.On(h.Node).Failed
		return failed || slices.Contains(report.Missing, name)
	})
	for _, found := range p.reported(name) {
		if !holds(all, found.Node) {
			all = append(all, holding{Found: found})
		}
	}
	last := p.volume(name).LastUsedOn() // an earlier restore has pointed the records to another node
	if !p.volume(name).Exists() {
		last = deletedLastOn(all)
	}
	if last != "" {
		for i := range all {
			all[i].inUse = all[i].Node == last
		}
	}
	return all
}

// deletedLastOn returns the node whose copy pods used last before the volume was deleted, or "" if the reports do not say.
// Replicas do not count, because they are used together.
//
// Where the times do not decide, holt volume list leaves the choice to the operator. A restore cannot, because a pod would
// start on whichever copy the backup points to. So it prefers the copy that was deleted along with the volume to one that a
// node found unclaimed, which may have been down since a move.
func deletedLastOn(all []holding) string {
	candidates := volumedata.WithoutOlder(foundOf(all))
	for _, f := range candidates {
		beatsTheRest := len(candidates) == 1 && len(all) > 1
		deletedWithVolume := f.InTrash() && !f.Discarded && f.Unclaimed.IsZero() && !f.Outdated
		if !f.IsReplica() && (beatsTheRest || deletedWithVolume) {
			return f.Node
		}
	}
	return ""
}

func foundOf(all []holding) (found []volumedata.Found) {
	for _, h := range all {
		found = append(found, h.Found)
	}
	return found
}

func holds(all []holding, node string) bool {
	return slices.ContainsFunc(all, func(h holding) bool { return h.Node == node })
}

// dataIsGone reports whether no node can have data for a built-in volume of the backup.
func (a *amendment) dataIsGone(name string) bool {
	p := a.present
	hasRecord := p.volumes[name] != nil || p.records[name] != nil
	if hasRecord || !p.sameCluster || !p.allReport || len(p.reported(name)) > 0 {
		return false
	}
	// A machine whose Node was deleted can join again with its disk.
	nodeIsAbsent := func(node string) bool { return !p.disks.Exists(node) }
	return !slices.ContainsFunc(a.backup.describe(name).Nodes, nodeIsAbsent)
}

// volumeIsGone is dataIsGone for a volume of any class. For other classes, the only evidence is that the cluster has deleted
// the PersistentVolume. That is no proof, so such a volume must still get the policy Retain before it is deleted again.
func (a *amendment) volumeIsGone(name string) bool {
	pv := a.backup.volumes[name]
	if pv == nil || volumeutil.IsBuiltIn(pv) {
		return a.dataIsGone(name)
	}
	return a.present.sameCluster && len(a.present.sameVolumes(pv)) == 0
}

// namespaceLivesOn reports whether a namespace of the backup still exists, and has not been replaced by another with its name.
func (a *amendment) namespaceLivesOn(name string) bool {
	old := a.backup.namespaces[name]
	return old != nil && a.present.hasSame(fsm.Key{Resource: namespaces, Name: name}, old)
}
