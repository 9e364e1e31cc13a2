package sites

import (
	"context"
	"net/netip"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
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
