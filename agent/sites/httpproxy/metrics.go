package httpproxy

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/routing"
)

// maxSeries bounds the combinations of method, status and Service of a route. Further ones count by class of status.
const maxSeries = 64

var (
	latencyBounds = nodestats.LatencyBounds
	knownMethods  = []string{"GET", "POST", "HEAD", "PUT", "PATCH", "DELETE", "OPTIONS"}
)

// routeLabels come from the table, never from a request.
type routeLabels struct {
	source     routing.Source
	host, path string
}

type seriesLabels struct {
	method, service string
	status          int
}

// routeStats counts the requests of a route for as long as successive tables have the route.
type routeStats struct {
	labels routeLabels
	id     uint64 // see nodestats.Counter

	mu       sync.Mutex
	series   []series
	outcomes nodestats.Outcomes
}

type series struct {
	labels           seriesLabels
	requests         uint64
	received, sent   int64
	total, atBackend histogram
}

type histogram struct {
	counts  [len(latencyBounds) + 1]uint64
	seconds float64
}

func (h *histogram) observe(d time.Duration) {
	i, _ := slices.BinarySearch(latencyBounds[:], d.Seconds())
	h.counts[i]++
	h.seconds += d.Seconds()
}

// requestSize is about the size of the request in HTTP/1.1.
func requestSize(r *request) int64 {
	size := len(r.in.Method) + len(r.in.RequestURI) + len(r.in.Host) + len("  HTTP/1.1\r\nHost: \r\n\r\n")
	for _, f := range r.out.header {
		if !describesOrigin(f.name) {
			size += len(f.name) + len(f.value) + len(": \r\n")
		}
	}
	if r.out.body == nil {
		return int64(size)
	}
	return int64(size) + r.out.body.received.Load()
}

func (s *routeStats) observe(r *request, end time.Time) {
	labels := seriesLabels{method: "OTHER", status: r.status}
	received := requestSize(r)
	if i := slices.Index(knownMethods, r.in.Method); i >= 0 {
		labels.method = knownMethods[i]
	}
	if r.backend != nil {
		labels.service = r.backend.spec.Endpoints.Service
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.outcome != "" {
		s.outcomes = withOneMore(s.outcomes, r.outcome)
	}
	found := s.find(labels)
	found.requests++
	found.received += received
	found.sent += r.sent
	if r.status != http.StatusSwitchingProtocols { // the lifetime of a WebSocket is not a latency
		found.total.observe(end.Sub(r.start))
		if r.endpoint != nil {
			found.atBackend.observe(end.Sub(r.backendStart))
		}
	}
}

func (s *routeStats) find(labels seriesLabels) *series {
	for i := range s.series {
		if s.series[i].labels == labels {
			return &s.series[i]
		}
	}
	coarse := seriesLabels{method: "OTHER", status: labels.status / 100 * 100}
	if len(s.series) >= maxSeries && labels != coarse {
		return s.find(coarse)
	}
	s.series = append(s.series, series{labels: labels})
	return &s.series[len(s.series)-1]
}

type collector struct{ proxy *Proxy }

// Describe sends nothing, which makes the collector an unchecked one.
func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(out chan<- prometheus.Metric) {
	p := c.proxy
	t := c.proxy.table.Load()
	s := scrape{out, prometheus.Labels{"controller_class": "holt", "controller_namespace": "kube-system", "controller_pod": p.config.Node}}
	s.routes(t)
	s.certificates(t, &p.certificates)
	open, accepted, handled := p.clients.counts()
	s.gauge(s.desc("nginx_process_connections", "Open client connections.", "state"), float64(open), "active")
	total := s.desc("nginx_process_connections_total", "Client connections. Those over the connection limit count as accepted, but not as handled.", "state")
	s.counter(total, accepted, "accepted")
	s.counter(total, handled, "handled")
	s.counter(s.desc("success", "Routing tables that have been applied."), uint64(t.version))
	s.gauge(s.desc("config_hash", "A number that changes whenever the routing table does. Dashboards use this metric to list the nodes."), float64(t.version))
	s.gauge(s.desc("config_last_reload_successful", "Always 1, because an invalid route does not keep the other routes from loading."), 1)
	s.gauge(s.desc("config_last_reload_successful_timestamp_seconds", "When the routing table changed."), float64(max(t.loaded.Unix(), 0)))
	s.counter(prometheus.NewDesc("holt_access_log_dropped_lines_total", "Access log lines that could not be written.", nil, nil), p.accessLog.dropped.Load())
	s.counter(prometheus.NewDesc("holt_sites_client_connections_refused_total", "Connections rejected because a single client had too many open.", nil, nil), p.clients.overShare.Load())
}

type scrape struct {
	out    chan<- prometheus.Metric
	common prometheus.Labels
}

func (s scrape) desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("nginx_ingress_controller_"+name, help, labels, s.common)
}

// send leaves out a metric with a label that is not UTF-8, which would fail the whole scrape.
func (s scrape) send(m prometheus.Metric, err error) {
	if err == nil {
		s.out <- m
	}
}

func (s scrape) gauge(d *prometheus.Desc, value float64, labels ...string) {
	s.send(prometheus.NewConstMetric(d, prometheus.GaugeValue, value, labels...))
}

func (s scrape) counter(d *prometheus.Desc, value uint64, labels ...string) {
	s.send(prometheus.NewConstMetric(d, prometheus.CounterValue, float64(value), labels...))
}

func (s scrape) histogram(d *prometheus.Desc, h histogram, labels []string) {
	buckets := make(map[float64]uint64, len(latencyBounds))
	var count uint64
	for i, bound := range latencyBounds {
		count += h.counts[i]
		buckets[bound] = count
	}
	count += h.counts[len(latencyBounds)]
	if count > 0 {
		s.send(prometheus.NewConstHistogram(d, count, h.seconds, buckets, labels...))
	}
}

func (s scrape) routes(t *table) {
	names := []string{"kind", "namespace", "ingress", "host", "path", "service", "method", "status"}
	count := s.desc("requests", "Client requests.", names...)
	total := s.desc("request_duration_seconds", "Time from a request's headers to the end of its response.", names...)
	atBackend := s.desc("response_duration_seconds", "Time from contacting the backend to the end of the response.", names...)
	received := s.desc("request_size", "Request size in bytes, including headers.", names...)
	sent := s.desc("response_size", "Bytes of response bodies.", names...)
	distinct := t.routeStats()
	distinct[t.unmatched] = true
	for stats := range distinct {
		route := stats.labels
		stats.mu.Lock()
		all := slices.Clone(stats.series)
		stats.mu.Unlock()
		for _, one := range all {
			labels := []string{
				route.source.Kind, route.source.Namespace, route.source.Name, cmp.Or(route.host, "_"), route.path,
				one.labels.service, one.labels.method, strconv.Itoa(one.labels.status),
			}
			s.counter(count, one.requests, labels...)
			s.histogram(total, one.total, labels)
			s.histogram(atBackend, one.atBackend, labels)
			s.send(prometheus.NewConstHistogram(received, one.requests, float64(one.received), nil, labels...))
			s.send(prometheus.NewConstHistogram(sent, one.requests, float64(one.sent), nil, labels...))
		}
	}
}

func (s scrape) certificates(t *table, certs *certificates) {
	expiry := s.desc("ssl_expire_time_seconds", "When a host's certificate expires, in Unix seconds.", "host", "namespace", "secret_name")
	seen := map[[2]string]bool{}
	collect := func(host string, keys []string) {
		host = cmp.Or(host, "_")
		if host[0] == '.' {
			host = "*" + host
		}
		for _, key := range keys {
			if cert := certs.byKey.get(key); cert != nil && cert.Leaf != nil && !seen[[2]string{host, key}] {
				seen[[2]string{host, key}] = true
				namespace, name, _ := strings.Cut(key, "/")
				s.gauge(expiry, float64(cert.Leaf.NotAfter.Unix()), host, namespace, name)
			}
		}
	}
	for _, port := range t.ports {
		for name, l := range port.listeners {
			collect(name, l.certificates)
			for name, hosts := range l.hosts {
				for _, h := range hosts {
					collect(name, h.spec.Certificates)
				}
			}
		}
	}
}
