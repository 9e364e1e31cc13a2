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
	if r == nil && !t.cfg.isClusterIP(addr) || r != nil && r.kind > hostPortRoute && slices.Contains(t.cfg.NodeIPs, addr) {
		if all := t.routes[destination{to.protocol, netip.AddrPortFrom(dualstack.Unspecified(addr), to.addr.Port())}]; all != nil {
			return all[0]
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
		if backends := first(routes).reachable(); t.cfg.Changed != nil && !slices.Equal(backends, first(t.routes[to]).reachable()) {
			t.cfg.Changed(uint8(to.protocol), to.addr, backends)
		}
	}
	// The kernel sends no packet that the table has no route for, and no packet from a forbidden source.
	var err error
	for proto, c := range changes {
		err = errors.Join(err, t.cfg.Interceptor.Intercept(uint8(proto), nil, c.release), t.cfg.Interceptor.Expose(uint8(proto), c.expose, c.hide))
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
	switch was, is := first(old).intercepted(), first(now).intercepted(); {
	case is && !was:
		c.intercept = append(c.intercept, addr)
	case was && !is:
		c.release = append(c.release, addr)
	}
	was, oldSources := exposure(old)
	switch is, sources := exposure(now); {
	case is && (!was || !slices.Equal(sources, oldSources)):
		if c.expose == nil {
			c.expose = map[netip.AddrPort][]netip.Prefix{}
		}
		c.expose[addr] = sources
	case was && !is:
		c.hide = append(c.hide, addr)
	}
}
