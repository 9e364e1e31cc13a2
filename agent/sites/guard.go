package sites

import (
	"context"
	"net/netip"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/internal/cloudmetadata"
)

// Guard knows the addresses that sites must not dial. The proxy dials from the node, so it reaches more than a pod does.
// Loopback and link-local addresses are never allowed. Its functions must be safe for concurrent use.
type Guard struct {
	// IsPod and IsService test the cluster's ranges. IsNode tests the addresses of the nodes and of this machine.
	IsPod, IsService, IsNode func(netip.Addr) bool
	// Lookup is net.Resolver's LookupNetIP.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// routable is false for loopback and link-local addresses, and for the clouds' metadata services outside these ranges.
func routable(addr netip.Addr) bool {
	return addr.IsGlobalUnicast() && !cloudmetadata.Contains(addr)
}

// endpoint returns an endpoint's address, and reports whether sites may dial it.
func (g Guard) endpoint(e *discoveryv1.Endpoint) (netip.Addr, bool) {
	if len(e.Addresses) == 0 {
		return netip.Addr{}, false
	}
	addr, _ := netip.ParseAddr(e.Addresses[0]) // the zero address is rejected below
	addr = addr.Unmap().WithZone("")
	return addr, g.IsPod(addr) || (routable(addr) && !g.IsService(addr))
}
