package proxy

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/dualstack"
)

// protocol is an IP protocol number.
type protocol uint8

const (
	tcp protocol = unix.IPPROTO_TCP
	udp protocol = unix.IPPROTO_UDP
	// sctpNAT has routes like the others, but the kernel carries it.
	sctpNAT protocol = unix.IPPROTO_SCTP
)

func (p protocol) String() string {
	return map[protocol]string{tcp: "TCP", udp: "UDP", sctpNAT: "SCTP"}[p]
}

// protocolOf returns false for an unknown protocol.
func protocolOf(p corev1.Protocol) (protocol, bool) {
	switch p {
	case "", corev1.ProtocolTCP:
		return tcp, true
	case corev1.ProtocolUDP:
		return udp, true
	case corev1.ProtocolSCTP:
		return sctpNAT, true
	}
	return 0, false
}

func isPort(number int32) bool { return number >= 1 && number <= 65535 }

// destination is an address that packets are sent to.
type destination struct {
	protocol protocol
	addr     netip.AddrPort
}

// allPorts is the port of a destination that stands for all ports without a route of their own. Its backends have that port too.
const allPorts = 0

// withAllPorts returns the destination that stands for all ports of the same address.
func (d destination) withAllPorts() destination {
	return destination{d.protocol, netip.AddrPortFrom(d.addr.Addr(), allPorts)}
}

// routeKind says where a route comes from. Of several routes to one destination, the lowest kind is served.
type routeKind uint8

const (
	dnsRoute routeKind = iota
	tunnelRoute
	allocatedRoute // a ClusterIP or a node port, which the API gives to one Service
	hostPortRoute
	localRoute // see UpdateLocal
	loadBalancerRoute
	externalIPRoute
	hostIPRoute // a host port on an address that need not be the node's, and may be a load balancer's
)

// route says what happens to the traffic of one destination. It is immutable once it is in the table.
type route struct {
	to      destination
	kind    routeKind
	created time.Time // of the Service or pod
	stats   *stats

	// serve takes the TCP connections of a route that the agent answers itself. It must not block.
	serve func(net.Conn)

	// These lists are sorted. Clients on other machines use backends, and this node and its pods use inside. A UDP
	// session keeps its backend for as long as the backend is in serving.
	backends, inside, serving []netip.AddrPort
	balancer                  *balancer
	affinity                  time.Duration
	// listening points to a backend that has accepted a connection, if one is known. Only TCP routes with backends have it,
	// and only if they have a single port.
	listening *atomic.Pointer[netip.AddrPort]

	sleep sleepState

	// exposed and sources are for Interceptor.Expose.
	exposed bool
	sources []netip.Prefix
}

// hasAllPorts reports whether the route sends each client to the port that the client has dialed. r may be nil.
func (r *route) hasAllPorts() bool {
	return r != nil && r.to.addr.Port() == allPorts && r.kind == allocatedRoute
}

// listed returns a dialed backend in the form that the route's lists have.
func (r *route) listed(backend netip.AddrPort) netip.AddrPort {
	if r.hasAllPorts() {
		return netip.AddrPortFrom(backend.Addr(), allPorts)
	}
	return backend
}

// restrictTo makes the kernel drop the packets of all other clients, in addition to those that the route already keeps out.
func (r *route) restrictTo(clients dualstack.Prefixes) {
	if len(r.sources) > 0 {
		clients = clients.Intersect(r.sources)
	}
	if len(clients) == 0 {
		// An empty list would allow everyone, so allow only the unspecified address, which no client has.
		clients = dualstack.Prefixes{netip.PrefixFrom(netip.IPv6Unspecified(), 128)}
	}
	r.exposed = true
	r.sources = clients
}

// intercepted reports whether the route can serve a client. r may be nil.
func (r *route) intercepted() bool {
	return r != nil && (r.kind <= tunnelRoute || r.serve != nil || r.holdsClients() || len(r.backends)+len(r.inside) > 0)
}

// reachable returns the backends that a new client may get. r may be nil.
func (r *route) reachable() []netip.AddrPort {
	switch {
	case r == nil:
		return nil
	case slices.Equal(r.backends, r.inside):
		return r.backends
	}
	return sorted(slices.Concat(r.backends, r.inside))
}

// announced returns the backends for Config.Changed. r may be nil.
func (r *route) announced() []netip.AddrPort {
	if r.holdsClients() || r.hasAllPorts() && r.intercepted() {
		return []netip.AddrPort{serviceproxy.UnknownBackend}
	}
	return r.reachable()
}

// compareRoutes orders the routes to one destination, so that all nodes choose alike.
func compareRoutes(a, b *route) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), a.created.Compare(b.created),
		cmp.Compare(a.stats.name.Namespace, b.stats.name.Namespace), cmp.Compare(a.stats.name.Name, b.stats.name.Name))
}

// sorted sorts in place, and removes duplicates.
func sorted(addrs []netip.AddrPort) []netip.AddrPort {
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	return slices.Compact(addrs)
}

func contains(sorted []netip.AddrPort, addr netip.AddrPort) bool {
	_, found := slices.BinarySearchFunc(sorted, addr, netip.AddrPort.Compare)
	return found
}
