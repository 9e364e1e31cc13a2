package sites

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/routing"
)

// externalGuard decides which addresses of an ExternalName or an auth-url may be dialed. It is safe for concurrent use.
type externalGuard struct {
	cfg    Config
	synced chan struct{} // closed once the guard knows the cluster's addresses

	mu              sync.Mutex
	privateBackends dualstack.Prefixes
	record          *external.Record
	listeners       map[netip.AddrPort]bool // of the table; those on the node's addresses have no address
	// services holds the load balancer addresses and external IPs of each Service. exposed counts the Services that use
	// each of these addresses.
	services map[types.NamespacedName][]netip.Addr
	exposed  map[netip.Addr]int
}

func newExternalGuard(cfg Config) *externalGuard {
	return &externalGuard{cfg: cfg, synced: make(chan struct{}),
		services: map[types.NamespacedName][]netip.Addr{}, exposed: map[netip.Addr]int{}}
}

func (g *externalGuard) configure(privateBackends dualstack.Prefixes, record *external.Record, t *routing.Table) {
	listeners := map[netip.AddrPort]bool{}
	for _, l := range t.Listeners {
		listeners[netip.AddrPortFrom(l.Address, l.Port)] = true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.privateBackends = privateBackends
	g.record = record
	g.listeners = listeners
}

// tableHasPort reports whether the table has the port on the node's addresses.
func (g *externalGuard) tableHasPort(port uint16) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.listeners[netip.AddrPortFrom(netip.Addr{}, port)]
}

// followCluster keeps the addresses of Services current until ctx is done. It calls changed after each change.
func (g *externalGuard) followCluster(ctx context.Context, changed func()) {
	for _, synced := range g.cfg.Synced {
		select {
		case <-synced:
		case <-ctx.Done():
			return
		}
	}
	markSynced := sync.OnceFunc(func() { close(g.synced) })
	g.cfg.Services.Follow(ctx, func(entries []servicefeed.Entry) {
		if g.updateServices(entries) {
			changed()
		}
		markSynced()
	})
}

// await blocks until the guard knows the cluster's addresses. decide must not be called before it has returned nil.
func (g *externalGuard) await(ctx context.Context) error {
	select {
	case <-g.synced:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// updateServices records the external addresses of Services, and reports whether they have changed. The feed of Services
// contains only the external IPs that this node serves, so a namespace cannot list arbitrary IPs to make the guard block
// the hosts of another namespace.
func (g *externalGuard) updateServices(entries []servicefeed.Entry) (changed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range entries {
		var addrs []netip.Addr
		if s := e.Service; s != nil {
			texts := slices.Clone(s.Spec.ExternalIPs)
			for _, in := range s.Status.LoadBalancer.Ingress {
				texts = append(texts, in.IP)
			}
			for _, text := range texts {
				// Skip what is not an IP address, such as the empty IP of a load balancer that has only a host name.
				if addr, err := netip.ParseAddr(text); err == nil {
					addrs = append(addrs, addr.Unmap())
					g.exposed[addr.Unmap()]++
				}
			}
		}
		for _, addr := range g.services[e.Name] {
			g.exposed[addr]--
			if g.exposed[addr] == 0 {
				delete(g.exposed, addr)
			}
		}
		changed = changed || !slices.Equal(addrs, g.services[e.Name])
		g.services[e.Name] = addrs
		if len(addrs) == 0 {
			delete(g.services, e.Name)
		}
	}
	return changed
}

// decision is the result for all addresses of a target.
type decision struct {
	allowed []netip.AddrPort // in the resolver's order
	refusal external.Refusal // for the lowest of the rejected addresses
	private []netip.Addr     // outside the cluster, whether allowed or not
	pending bool             // the record waits for the private addresses
}

// decide determines which addresses of a target may be dialed. sitePort says whether this node serves sites at the target's port.
//
// An auth-url that leads to a machine of the cluster goes to this node's own socket instead. All serving nodes have the same
// sites, but on another machine the port may belong to a load balancer or to another program.
func (g *externalGuard) decide(t external.Target, addrs []netip.Addr, sitePort bool) decision {
	var own dualstack.Addrs
	if node := g.cfg.Node(); node != nil {
		own = dualstack.NodeAddrs(node)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	d := decision{pending: g.record.Pending(t)}
	allow := func(addr netip.Addr) {
		if to := netip.AddrPortFrom(addr, t.Port); !slices.Contains(d.allowed, to) {
			d.allowed = append(d.allowed, to)
		}
	}
	reject := func(addr netip.Addr, private bool) {
		if !d.refusal.Address.IsValid() || addr.Less(d.refusal.Address) {
			d.refusal = external.Refusal{Target: t, Address: addr, Private: private}
		}
	}
	for _, addr := range addrs {
		addr = addr.Unmap().WithZone("")
		embedded := external.Embedded(addr)
		switch machine := g.isMachine(addr) || g.isMachine(embedded); {
		case !routable(addr), !routable(embedded):
			reject(addr, false)
		case t.Kind == external.AuthURL && g.listeners[netip.AddrPortFrom(embedded, t.Port)]: // a Gateway's own address
			allow(embedded)
		case t.Kind == external.AuthURL && machine && sitePort && len(own) > 0:
			allow(own[0])
		case machine, g.isWorkload(addr), g.isWorkload(embedded):
			reject(addr, false)
		case !external.Private(addr) && !sameSubnet(own, addr):
			allow(addr)
		default:
			d.private = append(d.private, addr)
			if external.Listed(g.privateBackends, addr) || g.record.Keeps(t, addr) {
				allow(addr)
			} else {
				reject(addr, true)
			}
		}
	}
	return d
}

func (g *externalGuard) isMachine(addr netip.Addr) bool {
	return g.cfg.Guard.IsNode(addr) || (g.record != nil && slices.Contains(g.record.Servers, addr))
}

func (g *externalGuard) isWorkload(addr netip.Addr) bool {
	return g.cfg.Guard.IsPod(addr) || g.cfg.Guard.IsService(addr) || g.exposed[addr] > 0
}

// sameSubnet reports whether an IPv6 address lies in the node's /64. Such an address counts as private, because in IPv6 the
// hosts on a LAN have global addresses.
func sameSubnet(own dualstack.Addrs, addr netip.Addr) bool {
	return slices.ContainsFunc(own, func(a netip.Addr) bool { return a.Is6() && netip.PrefixFrom(a, 64).Contains(addr) })
}
