package overview

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func checkClaims(r *Result, in Input) {
	for _, o := range Storage(in.View) {
		r.Volumes.Add(r.examined(in, o, false).DiskImage)
	}
}

// Storage returns the claims, and the sized and replicated volumes that have no claim.
func Storage(v fsm.View) []*fsm.Object {
	all := slices.Collect(objects(v, volumeutil.Claims))
	for o := range objects(v, volumeutil.Volumes) {
		pv := o.Value.(*corev1.PersistentVolume)
		unclaimed := pv.Status.Phase == corev1.VolumeReleased || pv.Spec.ClaimRef == nil
		if volumeutil.IsDiskImage(pv) && unclaimed {
			all = append(all, o)
		}
	}
	return all
}
