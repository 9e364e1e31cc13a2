package metrics

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/server/api"
)

// component is what Kubernetes' API server calls itself in its labels.
const component = "apiserver"

// The labels of Kubernetes' metrics, in its order.
var (
	groupLabels   = []string{"group", "version", "resource"}
	requestLabels = []string{"verb", "group", "version", "resource", "subresource", "scope", "component"}
	dryLabels     = []string{"verb", "dry_run", "group", "version", "resource", "subresource", "scope", "component"}
	codeLabels    = append(dryLabels[:len(dryLabels):len(dryLabels)], "code")
)

// API counts the requests of an API server. It is an api.Meter.
type API struct {
	requests     *prometheus.CounterVec
	terminations *prometheus.CounterVec
	durations    *prometheus.HistogramVec
	indicators   *prometheus.HistogramVec
	sizes        *prometheus.HistogramVec
	longRunning  *prometheus.GaugeVec
	watchEvents  *prometheus.CounterVec
	watchSizes   *prometheus.HistogramVec
	admission    *prometheus.HistogramVec

	// series holds the Series that have been used so far. The map is copied on write, so lookups take no lock.
	series   atomic.Pointer[map[api.Traffic]*Series]
	mu       sync.Mutex                            // held to replace series and admitted
	admitted atomic.Pointer[map[admitted]observer] // copied on write, like series
}

type observer = prometheus.Observer

// admitted holds the labels of the admission metric.
type admitted struct {
	phase, operation string
	rejected         bool
}

func newAPI(r *prometheus.Registry) *API {
	a := &API{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "apiserver_request_total", Help: "Number of completed requests, by verb, resource and status code.",
		}, codeLabels),
		terminations: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "apiserver_request_terminations_total", Help: "Number of requests that the server rejected under load or that timed out.",
		}, slices.Concat(requestLabels, []string{"code"})),
		durations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "apiserver_request_duration_seconds", Help: "Request latency in seconds, excluding watches and streams.",
			Buckets: []float64{0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60},
			// As in Kubernetes, a scraper that asks for protobuf also gets a native histogram.
			NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 160,
		}, dryLabels),
		indicators: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "apiserver_request_sli_duration_seconds", Help: "Same as apiserver_request_duration_seconds, for dashboards and SLOs that use this name.",
			Buckets: []float64{0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60},
		}, requestLabels),
		sizes: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "apiserver_response_sizes", Help: "Size of the responses to get and list requests, in bytes.",
			Buckets: prometheus.ExponentialBuckets(1000, 10, 7),
		}, requestLabels),
		longRunning: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "apiserver_longrunning_requests", Help: "Number of open watches and streams.",
		}, requestLabels),
		watchEvents: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "apiserver_watch_events_total", Help: "Number of events sent to watches.",
		}, groupLabels),
		watchSizes: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "apiserver_watch_events_sizes", Help: "Size of the events sent to watches, in bytes.",
			Buckets: prometheus.ExponentialBuckets(1024, 2, 8),
		}, groupLabels),
		admission: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "apiserver_admission_step_admission_duration_seconds", Help: "Duration of an admission phase for one write, in seconds.",
			Buckets: []float64{0.005, 0.025, 0.1, 0.5, 1.0, 2.5},
		}, []string{"type", "operation", "rejected"}),
	}
	a.series.Store(&map[api.Traffic]*Series{})
	a.admitted.Store(&map[admitted]observer{})
	r.MustRegister(a.requests, a.terminations, a.durations, a.indicators, a.sizes, a.longRunning, a.watchEvents, a.watchSizes, a.admission)
	return a
}

// Series returns the counters for one kind of request.
func (a *API) Series(t api.Traffic) api.Series {
	if s := (*a.series.Load())[t]; s != nil {
		return s
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return added(&a.series, t, func() *Series { return newSeries(a, t) })
}

// Admitted counts a phase of the admission of one write.
func (a *API) Admitted(phase, operation string, rejected bool, took time.Duration) {
	k := admitted{phase, operation, rejected}
	o := (*a.admitted.Load())[k]
	if o == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		o = added(&a.admitted, k, func() observer {
			return a.admission.WithLabelValues(k.phase, k.operation, strconv.FormatBool(k.rejected))
		})
	}
	o.Observe(took.Seconds())
}

// added returns the value for key. If the key is missing, it stores a copy of the map that includes it. The caller must hold
// the lock.
func added[K comparable, V any](in *atomic.Pointer[map[K]V], key K, value func() V) V {
	old := *in.Load()
	if v, ok := old[key]; ok {
		return v
	}
	next := make(map[K]V, len(old)+1)
	for k, v := range old {
		next[k] = v
	}
	v := value()
	next[key] = v
	in.Store(&next)
	return v
}
