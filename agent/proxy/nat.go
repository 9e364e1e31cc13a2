package proxy

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holt-project/holt/agent/proxy/sctp"
)

// natRoutes passes the served SCTP routes to Config.Translate.
type natRoutes struct {
	cfg    *Config
	routes map[destination]*route
	// complete says that all Services are known. An earlier agent's rules serve until then.
	complete, flushed bool
}

// set removes the destination if r is nil.
func (n *natRoutes) set(to destination, r *route) {
	n.routes[to] = r
	n.flushed = false
	if r == nil {
		delete(n.routes, to)
	}
}

func (n *natRoutes) flush() error {
	if !n.complete || n.flushed {
		return nil
	}
	n.flushed = true
	// Among routes of one kind, a specific address comes before the unspecified address.
	order := func(a, b *route) int { return cmp.Or(cmp.Compare(a.kind, b.kind), b.to.addr.Compare(a.to.addr)) }
	var routes []sctp.Route
	for _, r := range slices.SortedFunc(maps.Values(n.routes), order) {
		routes = append(routes, sctp.Route{To: r.to.addr, IfLocal: !r.exposed, Sources: r.sources,
			Backends: r.backends, Inside: r.inside, Sticky: r.affinity > 0})
	}
	return n.cfg.Translate(routes)
}
