package metrics

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/apimachinery/pkg/version"

	"github.com/holt-project/holt/server/api"
)

// Set holds all metrics of one server.
type Set struct {
	registry  *prometheus.Registry
	api       *API
	loops     *Loops
	scheduler *Scheduler

	commits, clientCertificates prometheus.Histogram
}

// New returns a Set. Collectors that read other parts of the server are added with Register. version is that of the binary.
func New(version string) *Set {
	s := &Set{registry: prometheus.NewRegistry(), commits: prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "holt_raft_commit_duration_seconds",
		Help: "Time from when this server's API proposes a write until the write is applied locally or fails, in seconds.",
		// From a write to a fast disk up to an election.
		Buckets: []float64{0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10},
	})}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "holt_build_info", Help: "Always 1; the label shows the running version.",
		ConstLabels: prometheus.Labels{"version": version},
	})
	build.Set(1)
	s.clientCertificates = newClientCertificates()
	s.registry.MustRegister(build, release(api.DefaultVersion), s.commits, s.clientCertificates, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.api = newAPI(s.registry)
	s.loops = newLoops(s.registry)
	s.scheduler = newScheduler(s.registry)
	return s
}

// release returns the metric with which Kubernetes components report their version. Alerts compare it across components.
func release(v version.Info) prometheus.Gauge {
	g := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "kubernetes_build_info", Help: "Always 1; the labels say which version of the Kubernetes API is served.",
		ConstLabels: prometheus.Labels{"major": v.Major, "minor": v.Minor, "git_version": v.GitVersion, "git_commit": v.GitCommit,
			"git_tree_state": v.GitTreeState, "build_date": v.BuildDate, "go_version": v.GoVersion, "compiler": v.Compiler, "platform": v.Platform},
	})
	g.Set(1)
	return g
}

// API returns the metrics of API requests.
func (s *Set) API() *API { return s.api }

// Loops returns the metrics of the control loops.
func (s *Set) Loops() *Loops { return s.loops }

// Scheduler returns the metrics of the scheduler.
func (s *Set) Scheduler() *Scheduler { return s.scheduler }

// Committed records how long a proposal took.
func (s *Set) Committed(took time.Duration) { s.commits.Observe(took.Seconds()) }

// Register adds a collector that is read at each scrape. It fails if one of its metrics is already registered.
func (s *Set) Register(c prometheus.Collector) error { return s.registry.Register(c) }

// Handler serves all metrics in the format that the client asks for. A metric that cannot be collected is logged and
// skipped.
func (s *Set) Handler(log *slog.Logger) http.Handler {
	return promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelError),
		MaxRequestsInFlight: maxScrapes,
	})
}

// maxScrapes limits concurrent scrapes, because each one walks all objects.
const maxScrapes = 4
