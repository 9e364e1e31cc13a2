package eviction

import "github.com/prometheus/client_golang/prometheus"

// The kubelet's names for a pod's own limits.
const (
	emptyDirLimit  Signal = "emptydirfs.limit"
	podLimit       Signal = "ephemeralpodfs.limit"
	containerLimit Signal = "ephemeralcontainerfs.limit"
)

// LocalVolumeRequest is the signal for a local volume that has outgrown its request and is filling its disk.
const LocalVolumeRequest Signal = "localvolume.request"

// newEvictions starts each signal at 0, so that a rate shows the first eviction.
func newEvictions(thresholds []Threshold) *prometheus.CounterVec {
	evictions := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kubelet_evictions", Help: "Pods that the node has evicted."},
		[]string{"eviction_signal"})
	signals := []Signal{emptyDirLimit, podLimit, containerLimit, LocalVolumeRequest}
	for _, t := range thresholds {
		signals = append(signals, t.Signal)
	}
	for _, s := range signals {
		evictions.WithLabelValues(string(s))
	}
	return evictions
}

// Metrics counts the evictions by their signal.
func (m *Manager) Metrics() prometheus.Collector { return m.evictions }
