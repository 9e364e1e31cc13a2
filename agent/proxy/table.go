package proxy

import (
	"errors"
	"net/netip"
	"slices"
	"sync"

	"github.com/holt-project/holt/internal/dualstack"
)

// table finds the route of a destination, and keeps the Interceptor in step.
type table struct {
	cfg   *Config
	nat   natRoutes
	holds holds

	mu     sync.RWMutex             // never held while the kernel is asked
	routes map[destination][]*route // ordered by compareRoutes; the lists are immutable
}

// find returns the route for the address that a client sent to, or nil.
func (t *table) find(to destination) *route {
	t.mu.RLock()
	defer t.mu.RUnlock()
	addr := to.addr.Addr()
	r := first(t.routes[to])
	if r == nil && t.cfg.isClusterIP(addr) {
		return first(t.routes[to.withAllPorts()])
	}
	// A host port on all addresses applies if no route has the exact address. On the node's own addresses it also wins over
	// routes of a lower priority.
	if r == nil || r.kind > hostPortRoute && t.cfg.isOwn(addr) {
		wildcard := destination{to.protocol, netip.AddrPortFrom(dualstack.Unspecified(addr), to.addr.Port())}
		if routes := t.routes[wildcard]; routes != nil {
			return routes[0]
		}
	}
	return r
}

// intercepts reports whether exactly this destination leads to the proxy.
func (t *table) intercepts(to destination) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return first(t.routes[to]).intercepted()
}

func first(routes []*route) *route {
	if len(routes) == 0 {
		return nil
	}
	return routes[0]
}

// exposure returns whether and for which sources a destination is exposed. A local route takes the sources from
// the Service that has its address.
func exposure(routes []*route) (exposed bool, sources []netip.Prefix) {
	for _, r := range routes {
		if r.kind != localRoute {
			return r.exposed || routes[0].kind == localRoute, r.sources
		}
	}
	return len(routes) > 0, nil
}

// replace removes and adds routes. Each destination changes in one step. Calls must not overlap.
func (t *table) replace(old, now []*route) error {
	next := map[destination][]*route{}
	for _, r := range slices.Concat(old, now) {
		if _, ok := next[r.to]; !ok {
			next[r.to] = slices.Clone(t.routes[r.to])
		}
	}
	for _, r := range old {
		next[r.to] = slices.DeleteFunc(next[r.to], func(other *route) bool { return other == r })
	}
	for _, r := range now {
		r.inheritListening(first(t.routes[r.to]))
		next[r.to] = append(next[r.to], r)
	}

	changes := map[protocol]*kernelChange{tcp: {}, udp: {}}
	for to, routes := range next {
		slices.SortStableFunc(routes, compareRoutes)
		if to.protocol == sctpNAT {
			t.nat.set(to, first(routes))
			continue
		}
		changes[to.protocol].add(to.addr, t.routes[to], routes)
		backends := first(routes).announced()
		if t.cfg.Changed != nil && !slices.Equal(backends, first(t.routes[to]).announced()) {
			t.cfg.Changed(uint8(to.protocol), to.addr, backends)
		}
	}

	// The order matters. Stop intercepting and restrict the sources first, then update the table, and start intercepting
	// last. Otherwise the proxy could get a packet that has no route, or one from a forbidden source. A failed step does
	// not stop the rest, because the Interceptor completes it later.
	var err error
	for proto, c := range changes {
		releaseErr := t.cfg.Interceptor.Intercept(uint8(proto), nil, c.release)
		exposeErr := t.cfg.Interceptor.Expose(uint8(proto), c.expose, c.hide)
		err = errors.Join(err, releaseErr, exposeErr)
	}
	var changedTCP []netip.AddrPort
	for to, routes := range next {
		if to.protocol == tcp {
			changedTCP = append(changedTCP, to.addr)
		}
		t.mu.Lock()
		t.routes[to] = routes
		if len(routes) == 0 {
			delete(t.routes, to)
		}
		t.mu.Unlock()
	}
	err = errors.Join(err, t.updateHolds(changedTCP))
	for proto, c := range changes {
		err = errors.Join(err, t.cfg.Interceptor.Intercept(uint8(proto), c.intercept, nil))
	}
	return errors.Join(err, t.nat.flush())
}

// kernelChange collects the Interceptor's arguments for one protocol.
type kernelChange struct {
	intercept, release, hide []netip.AddrPort
	expose                   map[netip.AddrPort][]netip.Prefix
}

func (c *kernelChange) add(addr netip.AddrPort, old, now []*route) {
	wasIntercepted := first(old).intercepted()
	isIntercepted := first(now).intercepted()
	switch {
	case isIntercepted && !wasIntercepted:
		c.intercept = append(c.intercept, addr)
	case wasIntercepted && !isIntercepted:
		c.release = append(c.release, addr)
	}

	wasExposed, oldSources := exposure(old)
	isExposed, sources := exposure(now)
	switch {
	case isExposed && (!wasExposed || !slices.Equal(sources, oldSources)):
		if c.expose == nil {
			c.expose = map[netip.AddrPort][]netip.Prefix{}
		}
		c.expose[addr] = sources
	case wasExposed && !isExposed:
		c.hide = append(c.hide, addr)
	}
}
