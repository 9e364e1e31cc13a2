package volume

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// This file works out what kind of volume an adoption is about, from the records if they exist, and otherwise from the reports.

// unknownBytes is the capacity of a directory that has neither a label nor a claim. A directory has no real limit.
const unknownBytes = 1 << 30

// claimBytes returns the claim's request, or 0 if the claim has to be created.
func (a *adopter) claimBytes() int64 {
	if a.claim == nil {
		return 0
	}
	return a.claim.Spec.Resources.Requests.Storage().Value()
}

// imageBytes returns the size of the largest chosen disk image, or 0.
func (a *adopter) imageBytes() (bytes int64) {
	for _, f := range a.chosen {
		if f.Image != nil {
			bytes = max(bytes, f.Image.Size)
		}
	}
	return bytes
}

// filledBytes returns how much of the chosen disk images their file system covers. A replica that was never the primary does
// not know that, and a capacity of zero would say that the volume has yet to be formatted.
func (a *adopter) filledBytes() (bytes int64) {
	for _, f := range a.chosen {
		bytes = max(bytes, f.Image.Capacity)
	}
	return cmp.Or(bytes, a.imageBytes())
}

// bytes returns the volume's capacity.
func (a *adopter) bytes() int64 {
	switch {
	case a.v.pv != nil:
		return a.v.pv.Spec.Capacity.Storage().Value()
	case a.v.record != nil:
		return max(a.v.record.Spec.Request, a.imageBytes())
	}
	return cmp.Or(a.imageBytes(), max(a.label().Bytes, 0), a.claimBytes(), unknownBytes)
}

// label returns what is known about the data's former use.
func (a *adopter) label() volumedata.Label {
	for _, f := range a.chosen {
		if f.Label != (volumedata.Label{}) {
			return f.Label
		}
	}
	if a.v.record == nil {
		return volumedata.Label{}
	}
	return volumedata.LabelOfRecord(a.v.record)
}

// class returns the volume's storage class.
func (a *adopter) class() string {
	builtIn := copies.SizedClass
	switch {
	case a.v.pv != nil:
		return a.v.pv.Spec.StorageClassName
	case !a.isImage():
		builtIn = localvolume.Class
	case a.isReplicated():
		builtIn = copies.ReplicatedClass
	}
	return cmp.Or(a.label().Class, builtIn)
}

func (a *adopter) isImage() bool {
	return a.v.record != nil || len(a.chosen) > 0 && a.chosen[0].Image != nil
}

func (a *adopter) isReplicated() bool {
	return a.v.replicated() || a.v.record == nil && len(a.chosen) > 0 && a.chosen[0].IsReplica()
}

// fsType returns the file system of a disk image, or "" for volumeMode Block. A replica that was never synced has none.
func (a *adopter) fsType() (fsType string) {
	switch {
	case a.v.record != nil:
		return a.v.record.Spec.FSType
	case a.v.pv != nil:
		return a.v.pv.Spec.CSI.FSType
	}
	for _, f := range a.chosen {
		fsType = cmp.Or(fsType, f.Image.FSType)
	}
	return fsType
}

func (a *adopter) volumeMode() corev1.PersistentVolumeMode {
	if a.isImage() && a.fsType() == "" {
		return corev1.PersistentVolumeBlock
	}
	return corev1.PersistentVolumeFilesystem
}
