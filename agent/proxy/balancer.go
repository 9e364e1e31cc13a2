package proxy

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// failurePenalty is how long a backend that could not be reached is tried after all others.
const failurePenalty = 5 * time.Second

var processStart = time.Now()

// uptime is the package's monotonic clock. Its values fit an atomic integer.
func uptime() time.Duration { return time.Since(processStart) }

// balancer is the state that all addresses of a Service's port share. It outlives their routes.
type balancer struct {
	port     portKey
	turn     atomic.Uint32
	affinity affinity
}

func newBalancer(port portKey) *balancer {
	b := &balancer{port: port}
	b.turn.Store(rand.Uint32()) // so that nodes differ
	return b
}

// failures remembers the backends that did not accept a client a moment ago. Their nodes may well be healthy.
type failures struct {
	last atomic.Int64 // the greatest value in until, so that has needs no lock while nothing is failing

	mu     sync.Mutex
	until  map[destination]time.Duration
	pruned time.Duration
}

func (f *failures) add(backend destination, now time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now-f.pruned > failurePenalty {
		maps.DeleteFunc(f.until, func(_ destination, until time.Duration) bool { return until < now })
		f.pruned = now
	}
	f.until[backend] = now + failurePenalty
	f.last.Store(int64(now + failurePenalty))
}

func (f *failures) has(backend destination, now time.Duration) bool {
	if int64(now) >= f.last.Load() {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return now < f.until[backend]
}

// picker yields each permitted backend once. The client's session affinity comes first, then the other backends
// round-robin, and finally those that failed recently or whose nodes do not respond.
type picker struct {
	route     *route
	client    netip.Addr
	port      uint16 // that the client has dialed
	backends  []netip.AddrPort
	start, at int
	sticky    bool // backends[start] was chosen by session affinity
	postponed []netip.AddrPort
	settled   netip.AddrPort // see settleOn
}

func newPicker(cfg *Config, r *route, client netip.Addr, port uint16) picker {
	k := picker{route: r, client: client, port: port, backends: r.backends}
	if cfg.isInside(client) {
		k.backends = r.inside
	}
	if len(k.backends) < 2 {
		return k
	}
	if r.affinity > 0 {
		if own, ok := r.balancer.affinity.get(client, r.affinity); ok {
			k.start, k.sticky = slices.BinarySearchFunc(k.backends, own, netip.AddrPort.Compare)
		}
	}
	if !k.sticky {
		k.start = int(r.balancer.turn.Add(1) % uint32(len(k.backends)))
	}
	return k
}

// next returns the next backend to try, or false if none is left.
func (k *picker) next(d *dataPath, now time.Duration) (backend netip.AddrPort, ok bool) {
	proto := k.route.to.protocol
	for ; !ok && k.at < len(k.backends); k.at++ {
		if k.at > 0 {
			k.route.balancer.turn.Add(1) // otherwise the backend after a skipped one would get twice its share
		}
		backend = k.backends[(k.start+k.at)%len(k.backends)]
		if k.route.hasAllPorts() {
			backend = netip.AddrPortFrom(backend.Addr(), k.port)
		}
		ok = d.cfg.Permits(k.client, uint8(proto), backend)
		hasFailed := !k.isAffine(backend) && d.failures.has(destination{proto, backend}, now)
		if ok && (hasFailed || d.nodes.Of(backend.Addr()).IsLastChoice()) {
			k.postponed = append(k.postponed, backend)
			ok = false
		}
	}
	if !ok && len(k.postponed) > 0 {
		backend = k.postponed[0]
		k.postponed = k.postponed[1:]
		ok = true
	}
	if ok {
		k.settleOn(backend) // before the dial, so that a client's parallel connections agree
	}
	return backend, ok
}

// hasMore reports whether next may have another backend.
func (k *picker) hasMore() bool { return k.at < len(k.backends) || len(k.postponed) > 0 }

// isAffine reports whether the client's session affinity has chosen a backend.
func (k *picker) isAffine(backend netip.AddrPort) bool {
	return k.sticky && k.route.listed(backend) == k.backends[k.start]
}

// settleOn makes a backend the one that the client's session affinity leads to, if the route has any.
func (k *picker) settleOn(backend netip.AddrPort) {
	if k.route.affinity > 0 && backend != k.settled {
		k.settled = backend
		k.route.balancer.affinity.put(k.client, k.route.listed(backend), k.route.affinity)
	}
}

func (d *dataPath) noteFailure(s *stats, backend destination) {
	d.failures.add(backend, uptime())
	s.failures[dialFailed].Add(1)
}

// noteRejection counts a client that got no backend. If there were backends but none was dialed, policies denied them
// all. On a route with all ports, a closed port is no failure of the Service, because programs poll ports until they open.
func (d *dataPath) noteRejection(k *picker, dialed bool) {
	s := k.route.stats
	if !dialed && len(k.backends) > 0 {
		s.failures[denied].Add(1)
		return
	}
	if k.route.hasAllPorts() {
		return
	}
	s.failures[noBackend].Add(1)
	d.warnings.warn("cannot reach any backend of a Service", "service", &s.name, "backends", len(k.backends))
}
