package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/audit"
)

// Load shows how busy an API server is, and what its audit log does. It is a prometheus.Collector.
type Load struct {
	// API tells how many requests are under way.
	API func() api.Load
	// Audit tells what was recorded; nil if nothing is.
	Audit func() audit.Stats
}

// What Load shows.
var (
	inflight    = desc("apiserver_current_inflight_requests", "Requests that are worked on, but for watches and streams.", "request_kind")
	inqueue     = desc("apiserver_current_inqueue_requests", "Requests that wait to be worked on.", "request_kind")
	auditEvents = desc("apiserver_audit_event_total", "Audit events that were made.")
	auditErrors = desc("apiserver_audit_error_total", "Audit events that are not in the log.", "plugin")
	auditLevels = desc("apiserver_audit_level_total", "Requests by the level at which the audit policy has them recorded.", "level")
)

// Kubernetes' words for reads and writes.
const (
	readOnly = "readOnly"
	mutating = "mutating"
)

// Describe is prometheus.Collector's.
func (l Load) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{inflight, inqueue, auditEvents, auditErrors, auditLevels} {
		to <- d
	}
}

// Collect is prometheus.Collector's.
func (l Load) Collect(to chan<- prometheus.Metric) {
	show := func(d *prometheus.Desc, t prometheus.ValueType, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, t, value, labels...)
	}
	load := l.API()
	show(inflight, prometheus.GaugeValue, float64(load.Reads), readOnly)
	show(inflight, prometheus.GaugeValue, float64(load.Writes), mutating)
	show(inqueue, prometheus.GaugeValue, float64(load.WaitingReads), readOnly)
	show(inqueue, prometheus.GaugeValue, float64(load.WaitingWrites), mutating)
	if l.Audit == nil {
		return
	}
	st := l.Audit()
	show(auditEvents, prometheus.CounterValue, float64(st.Events))
	show(auditErrors, prometheus.CounterValue, float64(st.Lost), "log")
	for level, n := range st.Levels {
		show(auditLevels, prometheus.CounterValue, float64(n), string(level))
	}
}
