package volumeutil

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/kinds"
)

// Record returns the VolumeCopies, or nil.
func Record(v fsm.View, name string) *copies.VolumeCopies {
	return get[*copies.VolumeCopies](v, fsm.Key{Resource: copies.Store, Name: name})
}

// IsDiskImage reports whether the volume belongs to Holt's own driver.
func IsDiskImage(pv *corev1.PersistentVolume) bool {
	return pv.Spec.CSI != nil && pv.Spec.CSI.Driver == copies.Driver
}

// IsBuiltIn reports whether the volume is a local, sized or replicated one, whose data the agents manage and report.
func IsBuiltIn(pv *corev1.PersistentVolume) bool {
	return localvolume.NodeOf(pv) != "" || IsDiskImage(pv)
}

// RecordOf returns the record of a volume, or nil. Only the volume of a record's name gets it, so no record has two volumes.
func RecordOf(v fsm.View, pv *corev1.PersistentVolume) *copies.VolumeCopies {
	if !IsDiskImage(pv) || pv.Spec.CSI.VolumeHandle != pv.Name {
		return nil
	}
	if record := Record(v, pv.Name); record != nil && !record.Spec.Snapshot {
		return record
	}
	return nil
}

// VolumeName returns the name of the claim's volume, or the name that a new volume for the claim gets.
func VolumeName(c *corev1.PersistentVolumeClaim) string {
	return cmp.Or(c.Spec.VolumeName, "pvc-"+string(c.UID))
}

// CopiedTo returns the name of a record that is still being copied from the source, or "". The source must not be deleted
// until that copy is complete.
func CopiedTo(v fsm.View, source string) string {
	for o := range v.ByIndex(copies.Store, kinds.BySource, source) {
		return o.Name
	}
	return ""
}

// PendingClaim is a record's annotation with the namespace and name of its claim, until the PersistentVolume exists. No
// pod has used such a record, so it is deleted with its claim. Any other record without a PersistentVolume was retained,
// and stays.
const PendingClaim = "volumes.holt.dev/pending-claim"
