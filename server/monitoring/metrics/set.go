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

// Set is all that one server counts.
type Set struct {
	registry  *prometheus.Registry
	api       *API
	loops     *Loops
	scheduler *Scheduler

	commits, clientCertificates prometheus.Histogram
}

// New makes a Set that knows the process and nothing else yet. version is the binary's.
func New(version string) *Set {
	s := &Set{registry: prometheus.NewRegistry(), commits: prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "holt_raft_commit_duration_seconds",
		Help: "Time from a proposal of this server's API until it was applied here, or had failed.",
		// From a write to a fast disk up to an election.
		Buckets: []float64{0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10},
	})}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "holt_build_info", Help: "Always 1; the label says which version runs.",
		ConstLabels: prometheus.Labels{"version": version},
	})
	build.Set(1)
	s.clientCertificates = newClientCertificates()
	s.registry.MustRegister(build, release(api.DefaultVersion), s.commits, s.clientCertificates, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.api, s.loops, s.scheduler = newAPI(s.registry), newLoops(s.registry), newScheduler(s.registry)
	return s
}

// release is how Kubernetes' servers show their version; alerts compare it among all of them.
func release(v version.Info) prometheus.Gauge {
	g := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "kubernetes_build_info", Help: "Always 1; the labels say which version of the Kubernetes API is served.",
		ConstLabels: prometheus.Labels{"major": v.Major, "minor": v.Minor, "git_version": v.GitVersion, "git_commit": v.GitCommit,
			"git_tree_state": v.GitTreeState, "build_date": v.BuildDate, "go_version": v.GoVersion, "compiler": v.Compiler, "platform": v.Platform},
	})
	g.Set(1)
	return g
}

// API counts requests.
func (s *Set) API() *API { return s.api }

// Loops counts what control loops do.
func (s *Set) Loops() *Loops { return s.loops }

// Scheduler counts the attempts to place pods.
func (s *Set) Scheduler() *Scheduler { return s.scheduler }

// Committed counts a proposal that took that long.
func (s *Set) Committed(took time.Duration) { s.commits.Observe(took.Seconds()) }

// Register adds what is asked when somebody looks. It fails if something has that name already.
func (s *Set) Register(c prometheus.Collector) error { return s.registry.Register(c) }

// Handler answers with everything, in the form that the client asks for. What cannot be collected is logged and left
// out.
func (s *Set) Handler(log *slog.Logger) http.Handler {
	return promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelError),
		MaxRequestsInFlight: maxScrapes,
	})
}

// maxScrapes bounds how many may read at once: a scrape walks all objects.
const maxScrapes = 4
