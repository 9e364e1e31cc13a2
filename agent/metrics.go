package agent

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holt-project/holt/agent/pods"
)

// metrics shows what this process takes and how many pods it runs, under the names of Kubernetes' kubelet.
func metrics(node string, manager *pods.Manager, parts ...prometheus.Collector) http.Handler {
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
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}

// maxScrapes bounds how many may read the metrics at once.
const maxScrapes = 4
