package persistentvolume

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func pendingClaimKey(record *copies.VolumeCopies) (key fsm.Key, pending bool) {
	namespace, name, pending := strings.Cut(record.Annotations[volumeutil.PendingClaim], "/")
	return fsm.Key{Resource: volumeutil.Claims, Namespace: namespace, Name: name}, pending
}

// ofRecord returns the record and its source, each with its volume and its claim.
func ofRecord(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	record := o.Value.(*copies.VolumeCopies)
	if claim, pending := pendingClaimKey(record); pending {
		keys = append(keys, claim)
	}
	for _, name := range []string{record.Name, record.Spec.Source} {
		if name != "" {
			keys = append(keys, recordKey(name), fsm.Key{Resource: volumeutil.Volumes, Name: name})
		}
	}
	if pv := volumeutil.Volume(v, record.Name); pv != nil && pv.Spec.ClaimRef != nil {
		keys = append(keys, fsm.Key{Resource: volumeutil.Claims, Namespace: pv.Spec.ClaimRef.Namespace, Name: pv.Spec.ClaimRef.Name})
	}
	return keys
}

func recordKey(name string) fsm.Key { return fsm.Key{Resource: copies.Store, Name: name} }

// record plans for the record of a volume or of a volume snapshot.
func (b *binder) record(record *copies.VolumeCopies) {
	claim, pending := pendingClaimKey(record)
	switch pv := volumeutil.Volume(b.view, record.Name); {
	case record.DeletionTimestamp != nil:
		if !slices.ContainsFunc(record.Spec.Copies, func(c copies.Copy) bool { return volumeutil.Node(b.view, c.Node) != nil }) {
			b.dropFinalizer(copies.Store, record)
		}
	case pv != nil && volumeutil.IsDiskImage(pv):
		b.annotateRecord(record, pv)
	case pending:
		c := volumeutil.Claim(b.view, claim.Namespace, claim.Name)
		if c == nil || volumeutil.VolumeName(c) != record.Name || stranded(b.view, record) {
			b.plan.Delete(copies.Store, record)
		}
	}
}

// annotateRecord removes the record's volumeutil.PendingClaim and updates its label. It does both in one write, because each write can
// make an agent's update of the record fail with a conflict.
func (b *binder) annotateRecord(record *copies.VolumeCopies, pv *corev1.PersistentVolume) {
	relabel := pv.DeletionTimestamp == nil && volumeutil.RecordOf(b.view, pv) != nil && labelIsOutdated(record, pv)
	if !relabel && !volumeutil.Has(record, volumeutil.PendingClaim) {
		return
	}
	next := record.DeepCopy()
	delete(next.Annotations, volumeutil.PendingClaim)
	if relabel {
		volumeutil.Annotate(next, volumedata.LabelAnnotation, volumedata.LabelOf(pv).Encode())
	}
	b.plan.Update(copies.Store, next)
}

// labelIsOutdated reports whether the record's label differs from that of its volume. A new size does not count until the
// file system has grown, because the agent writes the record at that moment.
func labelIsOutdated(record *copies.VolumeCopies, pv *corev1.PersistentVolume) bool {
	current := volumedata.LabelOfRecord(record)
	desired := volumedata.LabelOf(pv)
	if record.Spec.Capacity < record.Spec.Request {
		current.Bytes = desired.Bytes
	}
	return current != desired
}

// stranded reports whether no existing node has a Current copy.
func stranded(v fsm.View, record *copies.VolumeCopies) bool {
	return !slices.ContainsFunc(record.Spec.Copies, func(c copies.Copy) bool { return c.State == copies.Current && volumeutil.Node(v, c.Node) != nil })
}

// removeImage deletes the record of a released volume, and then the volume. A record stays while another is copied from it.
func (b *binder) removeImage(pv *corev1.PersistentVolume) {
	switch record := volumeutil.RecordOf(b.view, pv); {
	case record != nil && record.DeletionTimestamp == nil:
		if reader := volumeutil.CopiedTo(b.view, record.Name); reader != "" {
			b.events.record(volumeutil.Volumes, pv, corev1.EventTypeNormal, "VolumeDelete", "waiting until the volume has been copied to "+reader)
		} else {
			b.plan.Delete(copies.Store, record)
		}
	case pv.DeletionTimestamp == nil:
		b.plan.Delete(volumeutil.Volumes, pv)
	case record != nil:
		for _, c := range record.Spec.Copies {
			if node := volumeutil.Node(b.view, c.Node); node != nil && !podrules.NodeReady(node) {
				b.events.record(volumeutil.Volumes, pv, corev1.EventTypeWarning, "VolumeDelete",
					"waiting for node "+c.Node+" to remove the volume's disk image; start the node, or delete the node if its machine is gone")
			}
		}
	}
}

// forgetRecord removes the finalizer of a deleted volume once its record is gone, or if the record is retained. It reports
// whether it changed the volume.
func (b *binder) forgetRecord(pv *corev1.PersistentVolume) bool {
	if pv.DeletionTimestamp == nil || !volumeutil.IsDiskImage(pv) {
		return false
	}
	if record := volumeutil.RecordOf(b.view, pv); record != nil {
		reclaims := pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete && pv.Spec.ClaimRef != nil && pv.Spec.ClaimRef.UID != ""
		if reclaims || volumeutil.Has(record, volumeutil.PendingClaim) {
			return false
		}
	}
	return b.dropFinalizer(volumeutil.Volumes, pv)
}

// dropFinalizer removes copies.Finalizer, and reports whether the object had it.
func (b *binder) dropFinalizer(resource string, obj fsm.Value) bool {
	i := slices.Index(obj.GetFinalizers(), copies.Finalizer)
	if i >= 0 {
		next := obj.DeepCopyObject().(fsm.Value)
		next.SetFinalizers(slices.Delete(next.GetFinalizers(), i, i+1))
		b.plan.Update(resource, next)
	}
	return i >= 0
}
