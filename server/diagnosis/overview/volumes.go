package overview

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// Volumes sums up the sized and replicated volumes.
type Volumes struct {
	Health map[copies.Health]int `json:"health"`
	Bytes  int64                 `json:"bytes"`
	// UsedBytes counts only the volumes that pods have mounted.
	UsedBytes uint64 `json:"usedBytes"`
}

func checkClaims(r *Report, in Input) {
	for _, o := range Storage(in.View) {
		r.Volumes.add(r.examined(in, o, false).DiskImage)
	}
}

// Storage returns the claims, and the sized and replicated volumes that have no claim.
func Storage(v fsm.View) []*fsm.Object {
	all := slices.Collect(objects(v, volumeutil.Claims))
	for o := range objects(v, volumeutil.Volumes) {
		if pv := o.Value.(*corev1.PersistentVolume); volumeutil.IsDiskImage(pv) && (pv.Status.Phase == corev1.VolumeReleased || pv.Spec.ClaimRef == nil) {
			all = append(all, o)
		}
	}
	return all
}

func (v *Volumes) add(image *diagnosis.DiskImage) {
	if image == nil {
		return
	}
	if v.Health == nil {
		v.Health = map[copies.Health]int{}
	}
	v.Health[image.Health]++
	v.Bytes += image.Bytes
	if image.UsedBytes != nil {
		v.UsedBytes += *image.UsedBytes
	}
}

func (v Volumes) text() string {
	var counts []string
	for _, h := range []copies.Health{copies.Healthy, copies.Degraded, copies.Unavailable} {
		if v.Health[h] > 0 {
			counts = append(counts, fmt.Sprint(v.Health[h], " ", h))
		}
	}
	return fmt.Sprintf("%s; %s in all, mounted volumes use %s", strings.Join(counts, ", "), diagnosis.Size(v.Bytes), diagnosis.Size(v.UsedBytes))
}
