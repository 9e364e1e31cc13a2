package proxy

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/surge"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// failure is a reason why a client was not served, or was served only by a later backend.
type failure int

const (
	dialFailed failure = iota
	noBackend
	denied
	overLimit
)

var failureNames = [...]string{"dial", "no_backend", "denied", "limit"}

// connectBuckets are the bounds of the histogram of connect times.
var connectBuckets = [...]time.Duration{250 * time.Microsecond, time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 250 * time.Millisecond, 2 * time.Second}

// stats counts the traffic of a Service, or of a pod's host ports. A UDP session counts as a connection.
type stats struct {
	name                types.NamespacedName
	id                  uint64 // see nodestats.Counter
	active              atomic.Int64
	total               atomic.Uint64
	toBackend, toClient atomic.Uint64 // bytes
	failures            [len(failureNames)]atomic.Uint64
	connects            [len(connectBuckets) + 1]atomic.Uint64
	connectTime         atomic.Int64
	// waiters counts the active connections that are waiting for an app to start. lastUsed is the uptime at which the last
	// connection ended.
	waiters, lastUsed atomic.Int64
	// nextTurn is the uptime at which the next of the waiters may dial.
	nextTurn atomic.Int64
	// refused is set while the last client that was dialed for has found no pod that accepts it.
	refused atomic.Bool
	// alarm watches active.
	alarm surge.Alarm
	// missed counts the connections that never reached the proxy. Proxy.updating guards it.
	missed uint64
}

func (s *stats) connected(after time.Duration) {
	i, _ := slices.BinarySearch(connectBuckets[:], after)
	s.connects[i].Add(1)
	s.connectTime.Add(int64(after))
}

// statsFor returns new counters, or the counters that inherited connections have begun to use.
func (p *Proxy) statsFor(name types.NamespacedName) *stats {
	s := p.inheritedStats[name]
	if s == nil {
		s = &stats{name: name, id: rand.Uint64()}
	}
	if p.inheritedStats != nil {
		p.inheritedStats[name] = s
	}
	return s
}

// limiter bounds the connections of the node, and keeps room for other Services while one is flooded.
type limiter struct {
	limit  int64
	active atomic.Int64
	log    *throttledLog
}

// acquire admits a connection unless its Service already has four times as many connections as the node has free slots.
// One Service can therefore use 80% of the limit, a second one 80% of the rest, and so on.
func (l *limiter) acquire(s *stats) bool {
	const share = 4
	all, own := l.add(s)
	free := l.limit - (all - 1)
	if own <= share*free {
		return true
	}
	l.release(s)
	s.failures[overLimit].Add(1)
	l.log.warn("a Service has too many open connections, so new ones are being rejected; raise the agent's open file limit, or add nodes",
		"service", &s.name, "connections", s.active.Load(), "nodeLimit", l.limit)
	return false
}

// add counts a connection, and returns the new totals for the node and for its Service.
func (l *limiter) add(s *stats) (all, own int64) {
	s.total.Add(1)
	own = s.active.Add(1)
	s.alarm.Observe(own)
	return l.active.Add(1), own
}

func (l *limiter) release(s *stats) {
	s.lastUsed.Store(int64(uptime()))
	s.active.Add(-1)
	l.active.Add(-1)
}

// throttledLog writes one line a second about events that clients can cause at any rate.
type throttledLog struct {
	log  *slog.Logger
	next atomic.Int64
}

func (l *throttledLog) warn(message string, args ...any) {
	next := l.next.Load()
	now := uptime()
	if int64(now) >= next && l.next.CompareAndSwap(next, int64(now+time.Second)) {
		l.log.Warn(message, args...)
	}
}

// Describe implements prometheus.Collector. It sends no descriptors, because the series come and go with the Services.
func (p *Proxy) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. A Service has series once it has had a client on this node.
func (p *Proxy) Collect(out chan<- prometheus.Metric) {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("holt_proxy_"+name, help, append([]string{"namespace", "service"}, labels...), nil)
	}
	var (
		total    = desc("connections_total", "Total number of TCP connections and UDP sessions opened by clients.")
		active   = desc("active_connections", "Open TCP connections and UDP sessions.")
		bytes    = desc("bytes_total", "Relayed payload.", "direction")
		failed   = desc("failures_total", "Failed connections to backends, and rejected client connections.", "reason")
		connects = desc("connect_duration_seconds", "Time from accepting a client's TCP connection until a backend is connected.")
		limit    = prometheus.NewDesc("holt_proxy_connection_limit", "Maximum number of connections and sessions that the node relays at once.", nil, nil)
	)
	out <- prometheus.MustNewConstMetric(limit, prometheus.GaugeValue, float64(p.cfg.MaxConns))
	for _, s := range p.usedStats() {
		namespace := s.name.Namespace
		name := s.name.Name
		out <- prometheus.MustNewConstMetric(total, prometheus.CounterValue, float64(s.total.Load()), namespace, name)
		out <- prometheus.MustNewConstMetric(active, prometheus.GaugeValue, float64(s.active.Load()), namespace, name)
		out <- prometheus.MustNewConstMetric(bytes, prometheus.CounterValue, float64(s.toBackend.Load()), namespace, name, "to_backend")
		out <- prometheus.MustNewConstMetric(bytes, prometheus.CounterValue, float64(s.toClient.Load()), namespace, name, "to_client")
		for i, reason := range failureNames {
			out <- prometheus.MustNewConstMetric(failed, prometheus.CounterValue, float64(s.failures[i].Load()), namespace, name, reason)
		}
		count := uint64(0)
		buckets := map[float64]uint64{}
		for i := range s.connects {
			count += s.connects[i].Load()
			if i < len(connectBuckets) {
				buckets[connectBuckets[i].Seconds()] = count
			}
		}
		out <- prometheus.MustNewConstHistogram(connects, count, time.Duration(s.connectTime.Load()).Seconds(), buckets, namespace, name)
	}
}

func (p *Proxy) usedStats() []*stats {
	p.updating.Lock()
	defer p.updating.Unlock()
	all := []*stats{&p.tunnels.stats}
	for _, s := range p.services {
		all = append(all, s.stats)
	}
	for _, s := range p.hostPortStats {
		all = append(all, s)
	}
	return slices.DeleteFunc(all, func(s *stats) bool { return s.total.Load() == 0 })
}

// Counters returns the connections and failures of each Service that has had a client on this node.
func (p *Proxy) Counters() (all []nodestats.Counter) {
	p.updating.Lock()
	defer p.updating.Unlock()
	p.creditMisses()
	for name, s := range p.services {
		t := nodestats.Traffic{Total: s.stats.total.Load() + s.stats.missed, Failed: s.stats.missed}
		for _, reason := range []failure{noBackend, denied, overLimit} { // after a failed dial, another backend may serve the client
			t.Failed += s.stats.failures[reason].Load()
		}
		if t.Total+t.Failed > 0 {
			t.Target = nodestats.Target{Kind: nodestats.KindService, Namespace: name.Namespace, Name: name.Name}
			all = append(all, nodestats.Counter{ID: s.stats.id, Traffic: t})
		}
	}
	return all
}
