package stats

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Handler serves all endpoints.
func (m *Meter) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /stats/summary", m.summary)
	for path, c := range map[string]prometheus.Collector{
		"/metrics/resource": collector{m.latest},
		"/metrics/cadvisor": cadvisor{m},
	} {
		registry := prometheus.NewRegistry()
		registry.MustRegister(c)
		// After a forced deletion, two pods can briefly have the same name. That must not hide the other pods' metrics.
		mux.Handle("GET "+path, promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}))
	}
	return mux
}

// summary sends the statistics of the node and its pods. Whatever cannot be measured is left out.
func (m *Meter) summary(w http.ResponseWriter, r *http.Request) {
	s := m.Summary()
	if r.URL.Query().Get("only_cpu_and_memory") != "true" {
		s = m.fullSummary()
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(s); err != nil {
		m.log.Debug("cannot send the summary", "error", err)
	}
}

var (
	containerLabels = []string{"container", "namespace", "pod"}
	podLabels       = []string{"namespace", "pod"}

	containerStart  = prometheus.NewDesc("container_start_time_seconds", "Start time of the container since unix epoch in seconds", containerLabels, nil)
	containerCPU    = prometheus.NewDesc("container_cpu_usage_seconds_total", "Cumulative cpu time consumed by the container in core-seconds", containerLabels, nil)
	containerMemory = prometheus.NewDesc("container_memory_working_set_bytes", "Current working set of the container in bytes", containerLabels, nil)
	podCPU          = prometheus.NewDesc("pod_cpu_usage_seconds_total", "Cumulative cpu time consumed by the pod in core-seconds", podLabels, nil)
	podMemory       = prometheus.NewDesc("pod_memory_working_set_bytes", "Current working set of the pod in bytes", podLabels, nil)
	nodeCPU         = prometheus.NewDesc("node_cpu_usage_seconds_total", "Cumulative cpu time consumed by the node in core-seconds", nil, nil)
	nodeMemoryUsed  = prometheus.NewDesc("node_memory_working_set_bytes", "Current working set of the node in bytes", nil, nil)
	scrapeError     = prometheus.NewDesc("resource_scrape_error", "1 if there was an error while getting container metrics, 0 otherwise", nil, nil)
)

// collector exports the latest measurement to Prometheus, with its timestamps.
type collector struct{ latest func() *measurement }

// Describe implements prometheus.Collector.
func (c collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{containerStart, containerCPU, containerMemory, podCPU, podMemory, nodeCPU, nodeMemoryUsed, scrapeError} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	s := c.latest()
	failed := 0.0
	if s.Node.CPU == nil || s.Node.Memory == nil {
		failed = 1
	}
	out <- prometheus.MustNewConstMetric(scrapeError, prometheus.GaugeValue, failed)
	sendUsage(out, nodeCPU, nodeMemoryUsed, s.Node.CPU, s.Node.Memory)
	for i := range s.Pods {
		p := &s.Pods[i]
		sendUsage(out, podCPU, podMemory, p.CPU, p.Memory, p.PodRef.Namespace, p.PodRef.Name)
		for j := range p.Containers {
			k := &p.Containers[j]
			labels := []string{k.Name, p.PodRef.Namespace, p.PodRef.Name}
			sendUsage(out, containerCPU, containerMemory, k.CPU, k.Memory, labels...)
			out <- prometheus.MustNewConstMetric(containerStart, prometheus.GaugeValue, float64(k.StartTime.Unix()), labels...)
		}
	}
}

func sendUsage(out chan<- prometheus.Metric, cpu, memory *prometheus.Desc, c *nodestats.CPU, m *nodestats.Memory, labels ...string) {
	sendAt := func(t metav1.Time, metric prometheus.Metric) {
		out <- prometheus.NewMetricWithTimestamp(t.Time, metric)
	}
	if c != nil && c.UsageCoreNanoSeconds != nil {
		seconds := time.Duration(*c.UsageCoreNanoSeconds).Seconds()
		sendAt(c.Time, prometheus.MustNewConstMetric(cpu, prometheus.CounterValue, seconds, labels...))
	}
	if m != nil && m.WorkingSetBytes != nil {
		sendAt(m.Time, prometheus.MustNewConstMetric(memory, prometheus.GaugeValue, float64(*m.WorkingSetBytes), labels...))
	}
}
