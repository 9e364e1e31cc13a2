package agent

import (
	"fmt"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holt-project/holt/agent/pods"
)

// maxScrapes bounds the concurrent scrapes of each route.
const maxScrapes = 4

// metrics serves the resource usage of this process, its number of pods, and the metrics of parts. The names are the kubelet's.
func metrics(node string, log *slog.Logger, manager *pods.Manager, parts ...prometheus.Collector) http.Handler {
	r := prometheus.NewRegistry()
	name := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "kubelet_node_name", Help: "Always 1; the label is the node's name.", ConstLabels: prometheus.Labels{"node": node},
	})
	name.Set(1)
	r.MustRegister(parts...)
	r.MustRegister(name, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "kubelet_running_pods", Help: "Pods that have a worker: they are started, run, or are being ended.",
		}, func() float64 { return float64(len(manager.Running())) }))
	// The process of sites must not fail the whole scrape, as with a series that it sends twice.
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, ErrorHandling: promhttp.ContinueOnError,
		ErrorLog: scrapeLog{log}})
}

type scrapeLog struct{ log *slog.Logger }

func (l scrapeLog) Println(words ...any) {
	l.log.Warn("a scrape of the metrics is incomplete", "error", fmt.Sprintf("%.500s", fmt.Sprint(words...)))
}

// probeMetrics serves the results of probes.
func probeMetrics(manager *pods.Manager) http.Handler {
	total := prometheus.NewDesc("prober_probe_total", "Checks of liveness, readiness and startup probes, by result.",
		[]string{"namespace", "pod", "pod_uid", "container", "probe_type", "result"}, nil)
	r := prometheus.NewRegistry()
	r.MustRegister(prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		for s, n := range manager.ProbeCounts() {
			out <- prometheus.MustNewConstMetric(total, prometheus.CounterValue, float64(n),
				s.Namespace, s.Pod, string(s.UID), s.Container, string(s.Kind), s.Result)
		}
	}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}
