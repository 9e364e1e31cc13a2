package overview

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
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

// checkLostNodes names the command that restores the volumes of a node, if the node is down or gone and they have backups.
func checkLostNodes(r *Result, in Input) {
	disks := in.examiner.Disks()
	counts := map[string]int{}
	for claim := range list[*corev1.PersistentVolumeClaim](in.View, volumeutil.Claims) {
		volume := volumeutil.RecordsNamed(in.View, claim.Spec.VolumeName)
		if !volume.Exists() || disks.Usable(volume) {
			continue
		}
		backup := volumebackup.NewestOf(claim)
		for _, c := range volume.Spec().Copies {
			if !backup.Taken.IsZero() && !backup.Dump && c.State == copies.Current && !disks.Ready(c.Node) {
				counts[c.Node]++
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(counts)) {
		reason := fmt.Sprintf("is gone, and PVCs with backups had their data on it (%d)", counts[node])
		if disks.Exists(node) {
			reason = fmt.Sprintf("has the data of PVCs with backups (%d); if the machine is lost for good, "+
				"run kubectl delete node %s, and restore them elsewhere", counts[node], node)
		}
		r.advise("", "node/"+node, reason, "holt volume restore --all --from "+node)
	}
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
