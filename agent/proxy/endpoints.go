package proxy

import (
	"net/netip"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
)

// candidate is one endpoint of a Service's port, with the facts that decide whether it gets traffic.
type candidate struct {
	addr                        netip.AddrPort
	isPod, local                bool
	ready, serving, terminating bool
	node, zone                  hint
}

// allPortsName is the name in the portKey of all ports. No port of a Service can have it.
const allPortsName = "*"

// portKey names one port of a Service in one IP family.
type portKey struct {
	name     string
	protocol protocol
	ipv6     bool
}

// choose takes the nearest ready endpoints or, without any, the terminating endpoints that still serve (KEP-1669).
func choose(all []candidate, localOnly bool) []netip.AddrPort {
	if localOnly {
		all = filter(all, func(c candidate) bool { return c.local })
	}
	some := filter(all, func(c candidate) bool { return c.ready })
	if !localOnly {
		some = nearest(some)
	}
	if len(some) == 0 {
		some = filter(all, func(c candidate) bool { return c.serving && c.terminating })
	}
	return addrsOf(some)
}

func addrsOf(some []candidate) []netip.AddrPort {
	var out []netip.AddrPort
	for _, c := range some {
		out = append(out, c.addr)
	}
	return sorted(out)
}

func (b *builder) candidates() map[portKey][]candidate {
	out := map[portKey][]candidate{}
	for _, slice := range b.service.Slices {
		if slice.AddressType == discoveryv1.AddressTypeFQDN || serviceproxy.Ignores(slice) {
			continue
		}
		for i := range slice.Endpoints {
			e := &slice.Endpoints[i]
			ip, ok := b.target(e)
			if !ok {
				continue
			}
			isPod := b.cfg.PodRanges().Contains(ip) // before a detour gives a node an address in that range
			ip = b.service.Detours.Resolve(e, ip)
			c := candidate{
				isPod:       isPod,
				ready:       e.Conditions.Ready == nil || *e.Conditions.Ready,
				terminating: value(e.Conditions.Terminating),
				local:       value(e.NodeName) == b.cfg.Node,
			}
			c.serving = c.ready || value(e.Conditions.Serving)
			c.node, c.zone = hints(e, b.cfg.Node, b.topology.zone)
			if isPod && serviceproxy.ForwardsAllPorts(b.service.Service) {
				c.addr = netip.AddrPortFrom(ip, allPorts)
				for _, proto := range []protocol{tcp, udp} {
					key := portKey{allPortsName, proto, ip.Is6()}
					out[key] = append(out[key], c)
				}
			}
			for _, p := range slice.Ports {
				if proto, ok := protocolOf(value(p.Protocol)); ok && isPort(value(p.Port)) {
					key := portKey{value(p.Name), proto, ip.Is6()}
					c.addr = netip.AddrPortFrom(ip, uint16(*p.Port))
					out[key] = append(out[key], c)
				}
			}
		}
	}
	return out
}

// target returns the endpoint's address if the proxy may dial it. The API gives a meaning only to the first address.
func (b *builder) target(e *discoveryv1.Endpoint) (netip.Addr, bool) {
	if len(e.Addresses) == 0 {
		return netip.Addr{}, false
	}
	ip, ok := b.cfg.parseAddr(e.Addresses[0])
	switch {
	case !ok || b.cfg.isClusterIP(ip):
		return ip, false
	case b.cfg.PodRanges().Contains(ip):
		return ip, ip != b.cfg.subnetOf(ip).Addr() // a subnet's first address is its node's
	}
	return ip, true
}

// parseAddr parses an address of one of the node's IP families. It rejects loopback, link-local, multicast, broadcast and
// unspecified addresses. It also rejects IPv4-mapped and zoned forms, which would slip past later comparisons.
func (c *Config) parseAddr(text string) (netip.Addr, bool) {
	ip, err := netip.ParseAddr(text)
	return ip, err == nil && ip.IsGlobalUnicast() && !ip.Is4In6() && ip.Zone() == "" && c.NodeIPs.For(ip).IsValid()
}

// value returns *p, or the zero value if p is nil.
func value[T any](p *T) T {
	if p == nil {
		var zero T
		return zero
	}
	return *p
}
