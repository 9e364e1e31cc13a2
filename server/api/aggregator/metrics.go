package aggregator

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"
)

var (
	unavailable = prometheus.NewDesc("aggregator_unavailable_apiservice", "1 if this server's last check of the APIService has failed.",
		[]string{"name"}, nil)
	outages = prometheus.NewDesc("aggregator_unavailable_apiservice_total", "How often the APIService has become unavailable.",
		[]string{"name", "reason"}, nil)
)

// Describe implements prometheus.Collector.
func (a *Aggregator) Describe(out chan<- *prometheus.Desc) {
	out <- unavailable
	out <- outages
}

// Collect implements prometheus.Collector. The series of an APIService disappear when it is deleted.
func (a *Aggregator) Collect(out chan<- prometheus.Metric) {
	for _, s := range a.remotes(a.store.View()) {
		down := 0.0
		if a.results.get(s.UID).err != nil {
			down = 1
		}
		out <- prometheus.MustNewConstMetric(unavailable, prometheus.GaugeValue, down, s.Name)
		for reason, n := range a.results.outagesOf(s.UID) {
			out <- prometheus.MustNewConstMetric(outages, prometheus.CounterValue, float64(n), s.Name, reason)
		}
	}
}

// countOutage counts a failed check, unless the previous check failed too. The caller holds mu.
func (rs *results) countOutage(uid types.UID, next result) {
	if next.err == nil || rs.byUID[uid].err != nil {
		return
	}
	if rs.outages[uid] == nil {
		rs.outages[uid] = map[string]int{}
	}
	rs.outages[uid][next.condition().Reason]++
}

func (rs *results) outagesOf(uid types.UID) map[string]int {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return maps.Clone(rs.outages[uid])
}
