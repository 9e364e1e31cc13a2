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

func (t *table) routeStats() map[*routeStats]bool {
	distinct := map[*routeStats]bool{}
	t.eachRoute(func(r route) { distinct[r.stats] = true })
	return distinct
}

func (l routeLabels) target() nodestats.Target {
	return nodestats.Target{Kind: l.source.Kind, Namespace: l.source.Namespace, Name: l.source.Name, Host: l.host, Path: l.path}
}

func (s *routeStats) counter() nodestats.Counter {
	c := nodestats.Counter{ID: s.id}
	c.Target = s.labels.target()
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Outcomes = maps.Clone(s.outcomes)
	c.Failed = c.Outcomes.Sum(nodestats.Outcome.IsFailure)
	for i := range s.series {
		one := &s.series[i]
		c.Total += one.requests
		for bucket, n := range one.total.counts {
			c.Latency[bucket] += n
		}
	}
	return c
}

func (s *routeStats) count(outcome nodestats.Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outcomes = withOneMore(s.outcomes, outcome)
}

func withOneMore(all nodestats.Outcomes, outcome nodestats.Outcome) nodestats.Outcomes {
	if all == nil {
		all = nodestats.Outcomes{}
	}
	all[outcome]++
	return all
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
