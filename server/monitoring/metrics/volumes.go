package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// collectVolumes counts the sized and replicated volumes by health. holt status names them.
func collectVolumes(v fsm.View, to chan<- prometheus.Metric) {
	counts := map[copies.Health]float64{copies.Healthy: 0, copies.Degraded: 0, copies.Unavailable: 0}
	ready := volumeutil.NodesReady(v)
	for o := range v.List(copies.Store, "") {
		if record := o.Value.(*copies.VolumeCopies); !record.Spec.Snapshot && record.DeletionTimestamp == nil {
			counts[record.Spec.Health(ready).Health]++
		}
	}
	for health, n := range counts {
		to <- prometheus.MustNewConstMetric(volumes, prometheus.GaugeValue, n, string(health))
	}
}
