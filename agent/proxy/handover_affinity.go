package proxy

import (
	"net/netip"

	"k8s.io/apimachinery/pkg/types"
)

// handedAffinity has the clients' backends for one port of a Service.
type handedAffinity struct {
	Service  types.NamespacedName  `json:"service"`
	Port     string                `json:"port"`
	Protocol protocol              `json:"protocol"`
	IPv6     bool                  `json:"ipv6"`
	Clients  map[netip.Addr]choice `json:"clients"`
}

// releaseAffinities removes and returns the session affinities of a stopped proxy.
func releaseAffinities(services map[types.NamespacedName]*service) (all []handedAffinity) {
	for name, s := range services {
		for _, r := range s.routes {
			if b := r.balancer; b != nil && len(b.affinity.clients) > 0 {
				all = append(all, handedAffinity{name, b.port.name, b.port.protocol, b.port.ipv6, b.affinity.clients})
				b.affinity.clients = nil
			}
		}
	}
	return all
}

// adoptAffinities restores the previous proxy's session affinities. It must run before the first client is served,
// because it overwrites what the balancers have recorded.
func adoptAffinities(services map[types.NamespacedName]*service, all []handedAffinity) {
	for _, a := range all {
		for _, r := range value(services[a.Service]).routes {
			if b := r.balancer; b != nil && b.port == (portKey{a.Port, a.Protocol, a.IPv6}) {
				b.affinity.mu.Lock()
				b.affinity.clients = a.Clients
				b.affinity.mu.Unlock()
			}
		}
	}
}
