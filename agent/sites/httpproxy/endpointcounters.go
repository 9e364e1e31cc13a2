package httpproxy

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// The counts of a removed endpoint are reported for a while, because a pod that crashes is removed before a server has read
// its last failures.
const (
	formerEndpointMemory = time.Minute
	maxFormerEndpoints   = 4096
)

// endpointStats counts the attempts to send a request to one endpoint.
type endpointStats struct {
	id uint64 // tells the counts from those of an earlier pod with the same address
	// open counts the requests and TLS streams that have not ended, and waiting the requests that have no head of a response yet.
	open, waiting   atomic.Int64
	served          atomic.Uint64
	lastWasUnserved atomic.Bool // see takesTurnOf

	mu       sync.Mutex
	outcomes nodestats.Outcomes
}

type formerEndpoint struct {
	*endpoint
	namespace string
	removed   time.Time
}

// addOpen changes the number of open requests and streams.
func (e *endpoint) addOpen(delta int64) {
	e.openOfPod.Add(delta)
	e.stats.open.Add(delta)
}

// endRequest counts the outcome of an open request.
func (e *endpoint) endRequest(outcome nodestats.Outcome) {
	e.stats.count(outcome)
	e.addOpen(-1)
}

func (s *endpointStats) count(outcome nodestats.Outcome) {
	s.lastWasUnserved.Store(outcome != "")
	if outcome == "" {
		s.served.Add(1)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outcomes = withOneMore(s.outcomes, outcome)
}

func (e *endpoint) counter() nodestats.Counter {
	s := &e.stats
	c := nodestats.Counter{ID: s.id}
	c.Host = e.addr.Addr().String()
	s.mu.Lock()
	c.Outcomes = maps.Clone(s.outcomes)
	s.mu.Unlock()
	c.Failed = c.Outcomes.Sum(nodestats.Outcome.IsFailure)
	c.Total = s.served.Load() + c.Outcomes.Sum(nodestats.Outcome.IsKnown)
	// A request stops waiting before it ends, so in this order none is counted twice.
	c.Started = c.Total + uint64(s.waiting.Load())
	c.Open.Requests = uint64(s.open.Load())
	return c
}

// EndpointCounters yields the attempts to send a request to each endpoint in a namespace. An attempt has an outcome of its own,
// even if another endpoint then served the request. An address has one counter for each port of a Service that leads to it.
func (p *Proxy) EndpointCounters(namespace string) iter.Seq[nodestats.Counter] {
	return func(yield func(nodestats.Counter) bool) {
		p.endpoints.activities.armAlarms(namespace)
		for _, e := range p.endpoints.countedIn(namespace) {
			if !yield(e.counter()) {
				return
			}
		}
	}
}

// countedIn returns the present and the former endpoints of a namespace.
func (s *endpoints) countedIn(namespace string) (all []*endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, service := range s.services.all() {
		if key.Namespace == namespace {
			all = append(all, service.endpoints...)
		}
	}
	s.pruneFormer()
	for _, former := range s.former {
		if former.namespace == namespace {
			all = append(all, former.endpoint)
		}
	}
	return all
}

// keepCounts remembers a removed endpoint if it has had a request. The caller holds s.mu.
func (s *endpoints) keepCounts(namespace string, e *endpoint) {
	if e.stats.open.Load() > 0 || e.counter().Total > 0 {
		s.former = append(s.former, formerEndpoint{endpoint: e, namespace: namespace, removed: time.Now()})
		s.pruneFormer()
	}
}

// pruneFormer forgets the oldest of the former endpoints. The caller holds s.mu.
func (s *endpoints) pruneFormer() {
	expired := max(0, len(s.former)-maxFormerEndpoints)
	for expired < len(s.former) && time.Since(s.former[expired].removed) > formerEndpointMemory {
		expired++
	}
	s.former = slices.Delete(s.former, 0, expired)
}
