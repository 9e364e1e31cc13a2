package amend

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// markExistingData changes the records that would make an agent create a volume which may have been created since.
func (a *amendment) markExistingData() {
	for _, pv := range a.backup.volumes {
		if localvolume.NodeOf(pv) == "" || pv.Annotations[localvolume.MadeAnnotation] != "" {
			continue
		}
		if a.directoryMayExist(pv) {
			pv.Annotations[localvolume.MadeAnnotation] = "true"
		}
	}
	for _, record := range a.backup.records {
		if !hasHadData(&record.Spec) {
			a.advanceRecord(record)
		}
	}
}

// directoryMayExist reports whether a local volume that no pod had used in the backup may have been used since. Without the
// cluster's later history, that is so for every volume with a claim. It may have moved too, and its first node would then
// create an empty directory. An ephemeral volume cannot move, because its pod exists for as long as it does.
func (a *amendment) directoryMayExist(pv *corev1.PersistentVolume) bool {
	if len(a.present.recorded(pv.Name)) > 0 || len(a.present.reported(pv.Name)) > 0 {
		return true
	}
	claim := a.backup.claimOf(pv)
	return !a.present.sameCluster && claim != nil && !a.ephemeral(claim)
}

// hasHadData reports whether agents neither create nor format the image of a Current copy.
func hasHadData(spec *copies.Spec) bool {
	uncreated := func(c copies.Copy) bool { return c.State == copies.Current && c.Size == 0 }
	return spec.Capacity > 0 && !slices.ContainsFunc(spec.Copies, uncreated)
}

func (a *amendment) advanceRecord(record *copies.VolumeCopies) {
	spec := &record.Spec
	now := a.present.records[record.Name]
	// A Terminating record may have lost some of its copies, and a replicated volume needs both.
	if now != nil && !terminating(now) && hasHadData(&now.Spec) {
		next := now.Spec.Clone()
		if next.Mirror != nil && spec.Mirror != nil {
			next.Mirror.Port = spec.Mirror.Port // only this port is certain to be unique among the backup's records
		}
		*spec = next
		return
	}
	for _, h := range a.present.holdings(record.Name) {
		if h.Image == nil {
			continue
		}
		// An image of unknown capacity may have a file system too.
		spec.Capacity = max(spec.Capacity, cmp.Or(h.Image.Capacity, spec.Request))
		for i := range spec.Copies {
			c := &spec.Copies[i]
			if c.Size == 0 && (c.State == copies.Current || c.Node == h.Node) {
				c.Size = cmp.Or(h.Image.Size, spec.Request)
			}
		}
	}
}

// fillingMarks are the annotations of a claim that is waiting for an import or for a backup of its data. They describe the
// data, so they follow the present state.
var fillingMarks = []string{transfer.IncompleteAnnotation, volumebackup.RestoreAnnotation, volumebackup.WaitForNodesAnnotation}

// markClaims keeps claims from getting an empty volume, and pods from mounting a half-filled one.
func (a *amendment) markClaims() {
	labeled := a.present.nodesByLabel()
	for key, claim := range a.backup.claims {
		// The claim may have been given a volume with another name since, for example by an adoption.
		node := cmp.Or(a.nodeWithDataFor(claim), labeled[key])
		if node != "" && !volumeutil.FullyBound(claim) {
			volumeutil.Annotate(claim, volumedata.DataOnNodeAnnotation, node)
		}
		now := a.present.claims[key]
		if now == nil || now.UID != claim.UID {
			continue
		}
		for _, mark := range fillingMarks {
			if value, marked := now.Annotations[mark]; marked {
				volumeutil.Annotate(claim, mark, value)
			} else {
				delete(claim.Annotations, mark)
			}
		}
	}
}

// nodesByLabel returns, for each claim that some data outside the trash is labeled with, a node that has such data.
func (p *present) nodesByLabel() map[fsm.Key]string {
	byClaim := map[fsm.Key]string{}
	for _, name := range slices.Concat(p.disks.Names(), p.builtInNames()) { // a volume in use comes last, and wins
		for _, h := range p.holdings(name) {
			if !h.InTrash() {
				byClaim[claimKey(h.Namespace, h.Claim)] = h.Node
			}
		}
	}
	return byClaim
}

// nodeWithDataFor returns a node that has data under the name of the claim's volume, or that is about to create it.
// It returns "" if there is none.
func (a *amendment) nodeWithDataFor(claim *corev1.PersistentVolumeClaim) string {
	name := volumeutil.VolumeName(claim)
	candidates := slices.Concat(nodesOf(a.present.holdings(name)), a.present.describe(name).Nodes)
	if len(candidates) == 0 {
		return ""
	}
	return candidates[0]
}
