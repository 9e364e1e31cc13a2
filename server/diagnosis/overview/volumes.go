package overview

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func checkClaims(r *Result, in Input) {
	for _, o := range in.covered(Storage(in.View)) {
		r.Volumes.Add(r.examined(in, o).DiskImage)
	}
}

// countTrash sums up the trash, which is not a problem. Unclaimed data is a finding about its node.
func countTrash(r *Result, in Input) {
	names := map[string]bool{}
	for _, data := range in.examiner.UnusedData() {
		if data.Verdict.Health == volumedata.Trashed {
			names[data.Volume] = true
			r.Trash.Bytes += data.Size()
		}
	}
	r.Trash.Volumes = len(names)
}

// Storage returns the claims, and the local, sized and replicated volumes that have no claim.
func Storage(v fsm.View) []*fsm.Object {
	all := slices.Collect(objects(v, volumeutil.Claims))
	for o := range objects(v, volumeutil.Volumes) {
		pv := o.Value.(*corev1.PersistentVolume)
		unclaimed := pv.Status.Phase == corev1.VolumeReleased || pv.Spec.ClaimRef == nil
		if volumeutil.IsBuiltIn(pv) && unclaimed {
			all = append(all, o)
		}
	}
	return all
}
