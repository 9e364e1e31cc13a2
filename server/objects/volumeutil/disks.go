package volumeutil

import (
	"iter"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Disks parses the disk reports of all nodes. Keep the result for as long as the view is in use.
func Disks(v fsm.View) volumedata.Disks {
	return volumedata.NewDisks(func(yield func(*corev1.Node) bool) {
		for o := range v.List("nodes", "") {
			if !yield(o.Value.(*corev1.Node)) {
				return
			}
		}
	})
}

// RecordsNamed returns the PersistentVolume and the VolumeCopies object with this name, either of which may be missing.
func RecordsNamed(v fsm.View, name string) volumedata.Volume {
	return volumedata.Volume{Name: name, PV: Volume(v, name), Record: Record(v, name)}
}

// RecordsOf returns a PersistentVolume along with its VolumeCopies object, if it has one.
func RecordsOf(v fsm.View, pv *corev1.PersistentVolume) volumedata.Volume {
	return volumedata.Volume{Name: pv.Name, PV: pv, Record: RecordOf(v, pv)}
}

// UnusedData is a directory or a disk image that no record uses. Its health is Unclaimed or Trashed.
type UnusedData struct {
	volumedata.Found
	Verdict volumedata.Verdict
}

// Size returns the bytes that a disk image reserves. For a directory, it returns the space that it takes, or, if its node has
// not reported that, the capacity that its volume had.
func (u UnusedData) Size() int64 {
	if u.Image != nil {
		return max(u.Image.Size, 0)
	}
	if u.Used > 0 {
		return u.Used
	}
	return max(u.Bytes, 0)
}

// Unused yields the unused data of all nodes, ordered by volume and then by node.
func Unused(v fsm.View, disks volumedata.Disks) iter.Seq[UnusedData] {
	return func(yield func(UnusedData) bool) {
		for _, name := range disks.Names() {
			volume := RecordsNamed(v, name)
			for _, found := range disks.Unused(volume) {
				if !yield(UnusedData{Found: found, Verdict: disks.Judge(volume, found)}) {
					return
				}
			}
		}
	}
}
