package sites

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/sleep"
)

// resolveInterval is how often the name of an ExternalName Service is looked up.
const resolveInterval = 10 * time.Second

// Guard decides which addresses sites may dial. The proxy dials from the node, so it reaches more than a pod does.
// Loopback and link-local addresses are never allowed. Its functions must be safe for concurrent use.
type Guard struct {
	// IsPod and IsService test the cluster's ranges. IsNode tests the addresses of the nodes and of this machine.
	IsPod, IsService, IsNode func(netip.Addr) bool
	// Lookup is net.Resolver's LookupNetIP.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// routable is false for loopback and link-local addresses, and for the clouds' metadata services outside these ranges.
func routable(addr netip.Addr) bool {
	return addr.IsGlobalUnicast() && !slices.Contains([]string{"fd00:ec2::254", "fd20:ce::254", "100.100.100.200", "168.63.129.16"}, addr.String())
}

// endpoint returns an endpoint's address. As for Services, a node's address counts only for a pod or the API.
func (g Guard) endpoint(service types.NamespacedName, e *discoveryv1.Endpoint) (netip.Addr, bool) {
	if len(e.Addresses) == 0 {
		return netip.Addr{}, false
	}
	addr, _ := netip.ParseAddr(e.Addresses[0]) // the zero address is refused below
	addr = addr.Unmap().WithZone("")
	pod := e.TargetRef != nil && e.TargetRef.Kind == "Pod" && e.NodeName != nil
	api := service == types.NamespacedName{Namespace: "default", Name: "kubernetes"}
	return addr, routable(addr) && !g.IsService(addr) && (pod || api || !g.IsNode(addr))
}

// resolve returns the addresses of a host that are outside the cluster. The caller dials these, never the name.
func (g Guard) resolve(ctx context.Context, host string, allowNodes bool) ([]netip.Addr, error) {
	all, err := g.Lookup(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	var allowed []netip.Addr
	for _, addr := range all {
		if addr = addr.Unmap().WithZone(""); routable(addr) && !g.IsPod(addr) && !g.IsService(addr) && (allowNodes || !g.IsNode(addr)) {
			allowed = append(allowed, addr)
		}
	}
	if len(allowed) == 0 {
		return nil, fmt.Errorf("%s has only addresses of this machine, its link or the cluster (%v): name a Service instead", host, all)
	}
	return allowed, nil
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// externalDialer dials the hosts of URLs. Such a host may be a site of this cluster, so the sites' ports are allowed on nodes.
func (g Guard) externalDialer(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		addrs, errs := g.resolve(ctx, host, port == strconv.Itoa(ports.HTTP) || port == strconv.Itoa(ports.HTTPS))
		for _, addr := range addrs {
			conn, err := dial(ctx, network, net.JoinHostPort(addr.String(), port))
			if err == nil {
				return conn, nil
			}
			errs = errors.Join(errs, err)
		}
		return nil, errs
	}
}

// resolution is the allowed addresses of an external name.
type resolution struct {
	name  string
	addrs []netip.Addr
}

// keepResolving sends each change of a name's addresses. The addresses stay while the name server is down.
func keepResolving(ctx context.Context, name string, g Guard, out chan<- resolution, log *slog.Logger) {
	var last []netip.Addr
	for failing := false; ctx.Err() == nil; sleep.For(ctx, resolveInterval) {
		addrs, err := g.resolve(ctx, name, false)
		if ctx.Err() != nil {
			return
		}
		if err != nil && !failing {
			log.Warn("an external name of a site has no usable address", "name", name, "error", err)
		}
		var lookup *net.DNSError
		if failing = err != nil; errors.As(err, &lookup) && !lookup.IsNotFound {
			continue
		}
		if len(addrs) > 0 { // the resolver puts a family first that this machine can reach
			is4 := addrs[0].Is4()
			addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return a.Is4() != is4 })
		}
		if slices.SortFunc(addrs, netip.Addr.Compare); !slices.Equal(addrs, last) {
			last = addrs
			send(ctx, out, resolution{name, addrs})
		}
	}
}
