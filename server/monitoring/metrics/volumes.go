package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

var (
	localVolumes = desc("holt_local_volumes", "Number of local volumes, by health: Healthy, Unavailable, Unknown or Restoring.", "health")
	unusedData   = desc("holt_unused_volume_copies", "Directories and disk images that no volume uses, by health: Unclaimed or Trashed.", "health")
)

// collectVolumes counts the built-in volumes and the unused data by health. holt volume list shows their names.
func collectVolumes(v fsm.View, to chan<- prometheus.Metric) {
	disks := volumeutil.Disks(v)

	images := map[copies.Health]float64{copies.Healthy: 0, copies.Degraded: 0, copies.Unavailable: 0, volumedata.Unknown: 0}
	for o := range v.List(copies.Store, "") {
		if record := o.Value.(*copies.VolumeCopies); !record.Spec.Snapshot && record.DeletionTimestamp == nil {
			images[healthOf(v, disks, volumeutil.RecordsNamed(v, record.Name))]++
		}
	}
	sendByHealth(to, volumes, images)

	directories := map[copies.Health]float64{copies.Healthy: 0, copies.Unavailable: 0, volumedata.Unknown: 0}
	for pv := range volumeutil.All(v) {
		if localvolume.NodeOf(pv) != "" && pv.DeletionTimestamp == nil {
			directories[healthOf(v, disks, volumeutil.RecordsOf(v, pv))]++
		}
	}
	sendByHealth(to, localVolumes, directories)

	unused := map[copies.Health]float64{volumedata.Unclaimed: 0, volumedata.Trashed: 0}
	for data := range volumeutil.Unused(v, disks) {
		unused[data.Verdict.Health]++
	}
	sendByHealth(to, unusedData, unused)
}

// healthOf returns the health that holt volume list shows.
func healthOf(v fsm.View, disks volumedata.Disks, volume volumedata.Volume) copies.Health {
	var claim *corev1.PersistentVolumeClaim
	if ref := volume.Claim(); ref != nil {
		claim = volumeutil.Claim(v, ref.Namespace, ref.Name)
	}
	return volumebackup.HealthOfClaim(claim, disks.HealthForPods(volume, claim).Health)
}

func sendByHealth(to chan<- prometheus.Metric, d *prometheus.Desc, counts map[copies.Health]float64) {
	for health, n := range counts {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, n, string(health))
	}
}
