package httpproxy

import (
	"iter"
	"maps"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// overloadMatching bounds the work of regular expressions for a request that an overloaded node rejects.
const overloadMatching = maxUnqueuedMatching / 64

// Counters yields the requests of each route of the table, and those of each host that have matched none of its routes.
func (p *Proxy) Counters() iter.Seq[nodestats.Counter] {
	return func(yield func(nodestats.Counter) bool) {
		t := p.table.Load()
		for stats := range t.routeStats() {
			if !yield(stats.counter()) {
				return
			}
		}
		for _, h := range t.unrouted {
			c := h.stats.counter()
			if !c.IsIdle() && !yield(c) {
				return
			}
		}
	}
}

// EndpointCounters yields the attempts to send a request to each endpoint in a namespace. An attempt has failed if it got no
// response or a 5xx status, even if another endpoint then served the request.
func (p *Proxy) EndpointCounters(namespace string) iter.Seq[nodestats.Counter] {
	return func(yield func(nodestats.Counter) bool) {
		for key, s := range p.endpoints.services.all() {
			if key.Namespace != namespace {
				continue
			}
			for _, e := range s.endpoints {
				c := nodestats.Counter{ID: e.counterID}
				c.Host = e.addr.Addr().String()
				// In this order, no count can exceed the next one.
				c.Failed = e.failures.Load()
				c.Total = e.attempts.Load()
				c.Started = e.started.Load()
				if !yield(c) {
					return
				}
			}
		}
	}
}

func (e *endpoint) count(failed bool) {
	e.attempts.Add(1)
	if failed {
		e.failures.Add(1)
	}
}

func (t *table) routeStats() map[*routeStats]bool {
	distinct := map[*routeStats]bool{}
	t.eachRoute(func(r route) { distinct[r.stats] = true })
	return distinct
}

func (s *routeStats) counter() nodestats.Counter {
	c := nodestats.Counter{ID: s.id}
	source := s.labels.source
	c.Target = nodestats.Target{Kind: source.Kind, Namespace: source.Namespace, Name: source.Name, Host: s.labels.host, Path: s.labels.path}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Outcomes = maps.Clone(s.outcomes)
	for i := range s.series {
		one := &s.series[i]
		c.Total += one.requests
		if one.labels.status/100 == 5 {
			c.Failed += one.requests
		}
		for bucket, n := range one.total.counts {
			c.Latency[bucket] += n
		}
	}
	return c
}

func (s *routeStats) count(outcome nodestats.Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outcomes == nil {
		s.outcomes = nodestats.Outcomes{}
	}
	s.outcomes[outcome]++
}

// statsOfOverload returns the counters for a request that got 503 before its route was known.
// If the matching is too expensive, the request counts for the route at which the matching stops.
func (r *request) statsOfOverload(t *table) *routeStats {
	l := t.port(r.conn.local).listener(r.host)
	work := 0
	if l == nil {
		return t.unmatched
	}
	found := l.route(r.host, func(candidate *rule) bool {
		m := &candidate.matcher
		work += m.size * m.inputLength(r)
		return work > overloadMatching || m.matches(r)
	})
	if found == nil {
		return t.unmatched
	}
	return found.stats
}
