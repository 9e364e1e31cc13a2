package metrics

import (
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/server/api"
)

// Series counts the requests that share all labels except the status code.
type Series struct {
	api    *API
	labels []string // the values of codeLabels, except for the code
	// evicts says that 429 is the answer of a disruption budget, and not of an overloaded server.
	evicts bool

	duration, indicator prometheus.Observer
	size                prometheus.Observer // nil if the size of responses is not measured
	running             prometheus.Gauge
	events              prometheus.Counter  // nil for all but watches
	lengths             prometheus.Observer // nil for all but watches

	codes atomic.Pointer[map[int]prometheus.Counter] // copied on write, like API.series
}

func newSeries(a *API, t api.Traffic) *Series {
	labels := []string{t.Verb, t.Group, t.Version, t.Resource, t.Subresource, t.Scope, component}
	dry := ""
	if t.DryRun {
		dry = "All"
	}
	all := append([]string{t.Verb, dry}, labels[1:]...)
	s := &Series{api: a, labels: all, evicts: t.Subresource == "eviction", duration: a.durations.WithLabelValues(all...)}
	s.indicator = a.indicators.WithLabelValues(labels...)
	s.codes.Store(&map[int]prometheus.Counter{})
	switch {
	case t.LongRunning:
		s.running = a.longRunning.WithLabelValues(labels...)
	case t.Verb == "GET", t.Verb == "LIST":
		s.size = a.sizes.WithLabelValues(labels...)
	}
	if t.Verb == "WATCH" {
		s.events = a.watchEvents.WithLabelValues(t.Group, t.Version, t.Resource)
		s.lengths = a.watchSizes.WithLabelValues(t.Group, t.Version, t.Resource)
	}
	return s
}

// Began counts a stream that has begun; it does nothing for other requests.
func (s *Series) Began() {
	if s.running != nil {
		s.running.Inc()
	}
}

// Ended records a completed request with its status code, response size and duration.
func (s *Series) Ended(code int, bytes int64, took time.Duration) {
	s.code(code).Inc()
	if s.running != nil {
		s.running.Dec()
		return
	}
	overloaded := code == http.StatusTooManyRequests && !s.evicts
	if code == http.StatusGatewayTimeout || overloaded {
		labels := slices.Concat(s.labels[:1], s.labels[2:], []string{strconv.Itoa(code)}) // without dry_run
		s.api.terminations.WithLabelValues(labels...).Inc()
	}
	s.duration.Observe(took.Seconds())
	s.indicator.Observe(took.Seconds())
	if s.size != nil {
		s.size.Observe(float64(bytes))
	}
}

// Sent counts an event of a watch.
func (s *Series) Sent(bytes int) {
	if s.events != nil {
		s.events.Inc()
		s.lengths.Observe(float64(bytes))
	}
}

func (s *Series) code(code int) prometheus.Counter {
	if c := (*s.codes.Load())[code]; c != nil {
		return c
	}
	s.api.mu.Lock()
	defer s.api.mu.Unlock()
	return added(&s.codes, code, func() prometheus.Counter {
		return s.api.requests.WithLabelValues(append(s.labels[:len(s.labels):len(s.labels)], strconv.Itoa(code))...)
	})
}
