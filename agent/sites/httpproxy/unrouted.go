package httpproxy

import (
	"math/rand/v2"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	// A removed host is remembered for a while, because its visitors show that the removal was a mistake.
	formerHostMemory = 30 * time.Minute
	maxFormerHosts   = 1000
)

// unroutedHost counts the requests to a host that match no route. They belong to the source of the host's first rule.
type unroutedHost struct {
	stats   *routeStats
	removed time.Time // zero while the table has the host
}

// unroutedHosts returns the counters for the hosts of a new table, by name. It keeps the counters of the old one.
func unroutedHosts(t *table, old map[string]unroutedHost) map[string]unroutedHost {
	all := make(map[string]unroutedHost, len(t.hosts))
	for name, hosts := range t.hosts {
		if name == "" || len(hosts[0].routes) == 0 {
			continue
		}
		labels := routeLabels{hosts[0].routes[0].rule.spec.Source, name, nodestats.NoPath}
		stats := old[name].stats
		if stats == nil || stats.labels != labels {
			stats = &routeStats{labels: labels, id: rand.Uint64()}
		}
		all[name] = unroutedHost{stats: stats}
	}
	limit := len(all) + maxFormerHosts
	for name, h := range old {
		if h.removed.IsZero() {
			h.removed = t.loaded
		}
		_, isCurrent := all[name]
		if !isCurrent && t.loaded.Sub(h.removed) < formerHostMemory && len(all) < limit {
			all[name] = h
		}
	}
	return all
}

// countUnrouted counts a request that has matched no route, if a route has its host, or recently had it.
func (t *table) countUnrouted(host string) {
	if h, known := t.unrouted[host]; known {
		h.stats.count(nodestats.NoRoute)
	}
}
