package agent

import (
	"fmt"
	"log/slog"
	"net/http"
	"runtime"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/sites"
	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/pki"
)

// maxScrapes bounds the concurrent scrapes of each route.
const maxScrapes = 4

// metrics serves the metrics of this process and of its parts. The names are the kubelet's and kube-proxy's.
func metrics(cfg *Config, self member, w *workloads, parts ...prometheus.Collector) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(parts...)
	r.MustRegister(certificateMetrics(self.identity.Holder)...)
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		info("kubelet_node_name", "the node's name", prometheus.Labels{"node": cfg.Name}), buildInfo(),
		w.pods, w.health.meter, w.health.eviction.Metrics(), w.health.traffic.syncs, self.requests.total, self.requests.times)
	// ContinueOnError keeps the site process from failing the whole scrape, for example by sending a series twice.
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, ErrorHandling: promhttp.ContinueOnError,
		ErrorLog: scrapeLog{cfg.Log}})
}

// statsHandler serves the measurements of the node, and the samples for the servers' history.
func statsHandler(meter *stats.Meter, services *proxy.Proxy, routes *sites.Sites, log *slog.Logger) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", meter.Handler())
	mux.Handle(nodestats.SamplePath, stats.NewSampler(meter.Summary, func() ([]nodestats.Counter, error) {
		// After an error, the sampler logs it and discards all of the counters.
		counters, err := routes.Counters()
		return append(counters, services.Counters()...), err
	}, log))
	mux.Handle(nodestats.CheckPath, stats.Check(routes.Check, log))
	mux.Handle(nodestats.EndpointsPath, stats.Endpoints(func(namespace string) ([]nodestats.Counter, error) {
		counters, err := routes.EndpointCounters(namespace)
		return append(counters, services.EndpointCounters(namespace)...), err
	}, log))
	mux.Handle(appsleep.ActivityPath, stats.Activity(services.Activity, routes.Activity, log))
	return mux
}

func info(name, what string, labels prometheus.Labels) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: "Always 1; the labels show " + what + ".", ConstLabels: labels},
		func() float64 { return 1 })
}

func buildInfo() prometheus.Collector {
	v := version.MustParse(node.KubeVersion)
	return info("kubernetes_build_info", "the version of Kubernetes that the node behaves like", prometheus.Labels{
		"major": fmt.Sprint(v.Major()), "minor": fmt.Sprint(v.Minor()), "git_version": node.KubeVersion,
		"go_version": runtime.Version(), "compiler": runtime.Compiler, "platform": runtime.GOOS + "/" + runtime.GOARCH})
}

// certificateMetrics reports the node's certificate twice, because it serves as both the kubelet's client certificate and
// its serving certificate.
func certificateMetrics(identity *pki.Holder) (all []prometheus.Collector) {
	for _, name := range []string{"kubelet_certificate_manager_client_ttl_seconds", "kubelet_certificate_manager_server_ttl_seconds"} {
		all = append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: "Time until the node's certificate expires."},
			func() float64 { return time.Until(identity.Certificate().NotAfter).Truncate(time.Second).Seconds() }))
	}
	for _, name := range []string{"kubelet_certificate_manager_client_expiration_renew_errors", "kubelet_server_expiration_renew_errors"} {
		all = append(all, prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: "Failed renewals of the node's certificate."},
			func() float64 { return float64(identity.RenewalFailures()) }))
	}
	return all
}

// requestMetrics counts the agent's requests to servers, as client-go does.
type requestMetrics struct {
	total *prometheus.CounterVec
	times *prometheus.HistogramVec
}

func newRequestMetrics() *requestMetrics {
	return &requestMetrics{
		prometheus.NewCounterVec(prometheus.CounterOpts{Name: "rest_client_requests_total", Help: "Requests to servers."},
			[]string{"code", "method", "host"}),
		prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "rest_client_request_duration_seconds",
			Help: "Time from sending a request until the server starts to respond.", Buckets: []float64{0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60}},
			[]string{"verb", "host"}),
	}
}

func (m *requestMetrics) observe(method, host string, code int, took time.Duration) {
	label := "<error>"
	if code != 0 {
		label = strconv.Itoa(code)
	}
	m.total.WithLabelValues(label, method, host).Inc()
	m.times.WithLabelValues(method, host).Observe(took.Seconds())
}

// syncMetrics times the updates of the proxy. One update covers both IP families, so kube-proxy's label for them is missing.
type syncMetrics struct{ prometheus.Histogram }

func newSyncMetrics() syncMetrics {
	return syncMetrics{prometheus.NewHistogram(prometheus.HistogramOpts{Name: "kubeproxy_sync_proxy_rules_duration_seconds",
		Help: "Time taken to apply changes to Services and endpoints.", Buckets: prometheus.ExponentialBuckets(0.001, 2, 15)})}
}

func (m syncMetrics) observe(began time.Time) { m.Observe(time.Since(began).Seconds()) }

type scrapeLog struct{ log *slog.Logger }

func (l scrapeLog) Println(words ...any) {
	l.log.Warn("a metrics scrape is incomplete", "error", fmt.Sprintf("%.500s", fmt.Sprint(words...)))
}

// probeMetrics serves the results of probes.
func probeMetrics(manager *pods.Manager) http.Handler {
	total := prometheus.NewDesc("prober_probe_total", "Number of liveness, readiness and startup probes performed, by result.",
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
