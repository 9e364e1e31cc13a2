package totalloss

import (
	"cmp"
	"maps"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const mib = 1 << 20

// amendVolumes carries out the plan.
func (a *amendment) amendVolumes(plan Plan) {
	lost := map[string]bool{}
	for _, claim := range plan.Claims {
		key := fsm.Key{Resource: volumeutil.Claims, Namespace: claim.Namespace, Name: claim.Name}
		switch claim.Outcome {
		case Restore:
			a.changed[key] = a.restoring(claim, plan.Nodes)
		case Lost:
			// A claim from a recovery point may name a volume that another claim has adopted since.
			name := volumeutil.VolumeName(claim.PersistentVolumeClaim)
			if claim.Volume != nil || volumeutil.Volume(a.view, name) == nil {
				lost[name] = true
			}
		case Unprovisioned:
			next := claim.DeepCopy()
			forgetBinding(next)
			volumeutil.Annotate(next, transfer.IncompleteAnnotation, "true")
			a.changed[key] = next
		case External:
			if claim.Spec.VolumeName == "" && volumeutil.Has(claim, selectednode.Annotation) {
				next := claim.DeepCopy()
				delete(next.Annotations, selectednode.Annotation)
				a.changed[key] = next
			}
		case Ephemeral:
			a.remove(key)
		}
	}
	a.amendRecords(lost)
}

// amendRecords removes the records of all built-in volumes except the lost ones. That includes the volumes without a claim,
// which a restored claim could otherwise be bound to.
func (a *amendment) amendRecords(lost map[string]bool) {
	for o := range a.view.List(volumeutil.Volumes, "") {
		pv := o.Value.(*corev1.PersistentVolume)
		switch {
		case !volumeutil.IsBuiltIn(pv):
		case !lost[pv.Name]:
			a.remove(o.Key)
		case localvolume.NodeOf(pv) != "":
			pv = pv.DeepCopy()
			pv.Annotations[localvolume.MadeAnnotation] = "true"
			a.changed[o.Key] = pv
		}
	}
	for o := range a.view.List(copies.Store, "") {
		record := o.Value.(*copies.VolumeCopies)
		switch {
		case lost[record.Name]:
			a.changed[o.Key] = asCreated(record)
		case record.Spec.Snapshot && record.Spec.Capacity > 0:
			// holt volume list reports the snapshot as lost. An unfinished one would be taken from the new, empty volume.
		default:
			a.remove(o.Key)
		}
	}
}

// asCreated returns the record as it is once the disk image has data. A new machine with the name of the old one would
// otherwise create an empty image.
func asCreated(old *copies.VolumeCopies) *copies.VolumeCopies {
	record := old.DeepCopy()
	spec := &record.Spec
	spec.Capacity = cmp.Or(spec.Capacity, spec.Request)
	for i := range spec.Copies {
		if c := &spec.Copies[i]; c.State == copies.Current {
			c.Size = cmp.Or(c.Size, spec.Request)
		}
	}
	return record
}

// restoring returns the claim as a new one that asks for its backup.
func (a *amendment) restoring(claim Claim, oldNodes int) *corev1.PersistentVolumeClaim {
	next := claim.DeepCopy()
	forgetBinding(next)
	delete(next.Annotations, volumebackup.StatusAnnotation) // its problems are those of the old machines
	next.Spec.DataSource = nil
	next.Spec.DataSourceRef = nil
	next.Spec.Selector = nil
	if next.Spec.StorageClassName == nil { // it has got the default class after the state was saved
		next.Spec.StorageClassName = claim.Backup.Volume.Spec.StorageClassName
	}
	a.makeRoom(next, claim)
	request := volumebackup.Restore{Backup: claim.Backup.Backup.ID, Volume: claim.Backup.Volume.Name, Grant: claim.grant, Retain: retains(claim)}
	for key, value := range request.Annotations() {
		volumeutil.Annotate(next, key, value)
	}
	// If the state was saved soon after an earlier restore, the claim may be waiting for more nodes than there were.
	awaited, _ := strconv.Atoi(next.Annotations[volumebackup.WaitForNodesAnnotation])
	if oldNodes > max(1, awaited) {
		volumeutil.Annotate(next, volumebackup.WaitForNodesAnnotation, strconv.Itoa(oldNodes))
	}
	return next
}

// retains reports whether the claim's volume has the policy Retain, or was about to get it from an earlier restore.
func retains(claim Claim) bool {
	earlier, _ := volumebackup.RestoreOf(claim.PersistentVolumeClaim)
	return earlier.Retain || claim.Volume != nil && claim.Volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
}

// forgetBinding makes the claim Pending, and removes everything that refers to a volume or a node.
func forgetBinding(c *corev1.PersistentVolumeClaim) {
	c.Spec.VolumeName = ""
	c.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending}
	maps.DeleteFunc(c.Annotations, func(key, _ string) bool {
		return strings.HasPrefix(key, "pv.kubernetes.io/") || strings.HasPrefix(key, "volume.kubernetes.io/") ||
			key == volumeutil.BetaStorageProvisioner || key == volumedata.DataOnNodeAnnotation
	})
}

// makeRoom raises the request of next if the backup may not fit otherwise. It does so sparingly, because a request can never
// shrink, so the claim's manifest would no longer apply.
func (a *amendment) makeRoom(next *corev1.PersistentVolumeClaim, claim Claim) {
	saved := claim.Backup.Volume
	raiseRequest(next, *saved.Spec.Resources.Requests.Storage())
	size := volumeutil.ImageSizeInClass(a.view, next)
	if size == 0 { // a directory has no limit
		return
	}
	needed := size
	if record := volumeutil.Record(a.view, saved.Name); record != nil { // an adopted image can be larger than its request
		needed = max(needed, record.Spec.Request)
	}
	isBlock := ptr.Deref(next.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock
	switch {
	case saved.Dump || saved.Bytes <= needed:
	case isBlock:
		needed = saved.Bytes
	default:
		needed = saved.Bytes + saved.Bytes/4 // for the file system's own structures
	}
	if needed > size {
		raiseRequest(next, *resource.NewQuantity((needed+mib-1)/mib*mib, resource.BinarySI))
	}
}

func raiseRequest(c *corev1.PersistentVolumeClaim, request resource.Quantity) {
	if c.Spec.Resources.Requests.Storage().Cmp(request) >= 0 {
		return
	}
	if c.Spec.Resources.Requests == nil {
		c.Spec.Resources.Requests = corev1.ResourceList{}
	}
	c.Spec.Resources.Requests[corev1.ResourceStorage] = request
}
