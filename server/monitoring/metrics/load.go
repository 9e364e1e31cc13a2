package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/audit"
)

// Load shows how busy an API server is, and what its audit log does. It is a prometheus.Collector.
type Load struct {
	// API returns the number of requests in progress.
	API func() api.Load
	// Audit returns the statistics of the audit log. It is nil without an audit log.
	Audit func() audit.Stats
}

// The metrics of Load.
var (
	inflight    = desc("apiserver_current_inflight_requests", "Number of requests in progress, excluding watches and streams.", "request_kind")
	inqueue     = desc("apiserver_current_inqueue_requests", "Number of queued requests.", "request_kind")
	auditEvents = desc("apiserver_audit_event_total", "Number of audit events generated.")
	auditErrors = desc("apiserver_audit_error_total", "Number of audit events that could not be written to the log.", "plugin")
	auditLevels = desc("apiserver_audit_level_total", "Number of requests, by the level that the audit policy assigned to them.", "level")
)

// Kubernetes' words for reads and writes.
const (
	readOnly = "readOnly"
	mutating = "mutating"
)

// Describe implements prometheus.Collector.
func (l Load) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{inflight, inqueue, auditEvents, auditErrors, auditLevels} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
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
