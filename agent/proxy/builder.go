package proxy

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/dualstack"
)

var localhost = dualstack.Addrs{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}

// builder fills in the routes of one Service.
type builder struct {
	cfg      *Config
	topology *topology
	health   *handlers
	service  *service
	previous *service // its balancers are kept
}

func (b *builder) build() {
	s := b.service.Service
	candidates := b.candidates()
	b.applySleep(candidates)
	b.service.reserved = slices.DeleteFunc(loadbalancer.Announced(s), func(ip netip.Addr) bool { return !b.isFree(ip) })
	for _, text := range slices.Compact(append([]string{s.Spec.ClusterIP}, s.Spec.ClusterIPs...)) {
		clusterIP, ok := b.cfg.parseAddr(text)
		if !ok {
			continue
		}
		if !b.cfg.isClusterIP(clusterIP) && !b.isFree(clusterIP) {
			continue
		}
		if serviceproxy.ForwardsAllPorts(s) && b.cfg.isClusterIP(clusterIP) {
			for _, proto := range []protocol{tcp, udp} {
				key := portKey{allPortsName, proto, clusterIP.Is6()}
				_, internal := b.portRoutes(key, candidates[key])
				b.addAt(internal, allocatedRoute, netip.AddrPortFrom(clusterIP, allPorts))
			}
		}
		localReady := map[netip.Addr]bool{}
		for _, port := range s.Spec.Ports {
			proto, ok := protocolOf(port.Protocol)
			if !ok {
				continue
			}
			key := portKey{port.Name, proto, clusterIP.Is6()}
			b.addPort(clusterIP, port, key, candidates[key])
			for _, c := range candidates[key] {
				if c.local && c.ready {
					localReady[c.addr.Addr()] = true
				}
			}
		}
		if port := s.Spec.HealthCheckNodePort; port != 0 {
			check := b.health.of(healthCheck(b.service.Name, len(localReady)))
			for _, own := range b.cfg.ownAddresses(clusterIP) {
				b.add(route{to: destination{protocol: tcp}, serve: check}, allocatedRoute, own, port)
			}
		}
	}
}

// portRoutes returns a port's route to all nodes, and the one for the cluster IP. Neither has an address yet.
func (b *builder) portRoutes(key portKey, all []candidate) (r, internal route) {
	s := b.service.Service
	cluster := choose(all, false)
	r = route{
		to:       destination{protocol: key.protocol},
		backends: cluster,
		inside:   cluster,
		balancer: b.balancer(key),
		affinity: affinityOf(s),
	}
	if key.protocol == tcp {
		r.sleep = b.service.sleep
	}
	if key.protocol == udp {
		r.serving = addrsOf(filter(all, func(c candidate) bool { return c.serving }))
	}
	internal = r
	if value(s.Spec.InternalTrafficPolicy) == corev1.ServiceInternalTrafficPolicyLocal {
		internal.backends = choose(all, true)
		internal.inside = internal.backends
	}
	return r, internal
}

// isAmongAllPorts reports whether the route for all ports leads to the same backends as a listed port, which then needs no route of
// its own at the cluster IP.
func (b *builder) isAmongAllPorts(port corev1.ServicePort, all []candidate) bool {
	if !serviceproxy.ForwardsAllPorts(b.service.Service) || port.Protocol == corev1.ProtocolSCTP || port.TargetPort.IntVal != port.Port {
		return false
	}
	differs := func(c candidate) bool { return !c.isPod || int32(c.addr.Port()) != port.Port }
	return !slices.ContainsFunc(all, differs)
}

// addPort adds the routes of one port in the family of clusterIP.
func (b *builder) addPort(clusterIP netip.Addr, port corev1.ServicePort, key portKey, all []candidate) {
	s := b.service.Service
	nodeIP := b.cfg.NodeIPs.For(clusterIP)
	r, internal := b.portRoutes(key, all)
	if !b.isAmongAllPorts(port, all) {
		b.add(internal, allocatedRoute, clusterIP, port.Port)
	}

	external := r
	if s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		external.backends = choose(all, true)
	}
	if len(external.backends) == 0 && len(r.backends) > 0 {
		// Only this node and its pods can be served. The kernel must keep other machines out, because an external load
		// balancer would treat an accepted connection as a sign of health.
		external.exposed = true
		external.sources = []netip.Prefix{b.cfg.PodCIDRs.For(nodeIP), netip.PrefixFrom(nodeIP, nodeIP.BitLen())}
	}
	nodePort := external
	isRestricted := loadbalancer.RestrictsClients(s)
	if isRestricted {
		nodePort.restrictTo(loadbalancer.NodePortClients(s))
	}
	for _, own := range b.cfg.ownAddresses(clusterIP) {
		b.add(nodePort, allocatedRoute, own, port.NodePort)
	}
	if key.protocol != sctpNAT {
		b.add(r, allocatedRoute, localhost.For(clusterIP), port.NodePort)
	}
	for _, text := range s.Spec.ExternalIPs {
		b.expose(external, externalIPRoute, text, port.Port)
	}
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		isProxied := value(ingress.IPMode) == corev1.LoadBalancerIPModeProxy
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer || isProxied || !grants(ingress, port.Port, key.protocol) {
			continue
		}
		balanced := external
		ip, _ := netip.ParseAddr(ingress.IP) // an invalid IP gives the zero address, which is not reserved
		if slices.Contains(b.service.reserved, ip) {
			balanced = r // the node that announces the address is the load balancer, and spreads over all nodes
		}
		if isRestricted {
			balanced.restrictTo(loadbalancer.Clients(s))
		}
		for _, address := range b.balancerAddresses(ingress, ip) {
			b.expose(balanced, loadBalancerRoute, address.String(), port.Port)
		}
	}
}

// balancerAddresses returns the addresses at which this node serves one entry of a load balancer's status.
func (b *builder) balancerAddresses(ingress corev1.LoadBalancerIngress, ip netip.Addr) []netip.Addr {
	isOfANode := len(ingress.Ports) > 0 && loadbalancer.Owned(b.service.Service)
	switch {
	case !isOfANode:
		return []netip.Addr{ip}
	case b.cfg.isOwn(ip): // behind NAT, the packets arrive at the cluster address
		return b.cfg.ownAddresses(ip)
	}
	// Another node has reported this address itself, so it must not make this node capture any traffic.
	return nil
}

// expose adds a route at an address that a user or a controller has chosen.
func (b *builder) expose(r route, kind routeKind, addr string, port int32) {
	ip, ok := b.cfg.parseAddr(addr)
	if !ok || ip.Is6() != r.balancer.port.ipv6 {
		return
	}
	if b.cfg.isOwn(ip) || b.isFree(ip) {
		r.exposed = true
		b.add(r, kind, ip, port)
	}
}

func (b *builder) add(r route, kind routeKind, ip netip.Addr, port int32) {
	if isPort(port) {
		b.addAt(r, kind, netip.AddrPortFrom(ip, uint16(port)))
	}
}

func (b *builder) addAt(r route, kind routeKind, to netip.AddrPort) {
	r.to.addr = to
	r.kind = kind
	r.created = b.service.Service.CreationTimestamp.Time
	r.stats = b.service.stats
	b.service.routes = append(b.service.routes, &r)
}

// isFree reports whether a Service may capture an address. Capturing a server's address would cut the agent off
// permanently. It also marks the Service for a rebuild whenever the addresses of nodes or servers change.
func (b *builder) isFree(ip netip.Addr) bool {
	b.service.dependsOnHosts = true
	return !b.topology.nodes[ip] && !b.topology.servers[ip] && !b.cfg.PodRanges().Contains(ip) && !b.cfg.isClusterIP(ip)
}

func (b *builder) balancer(key portKey) *balancer {
	for _, r := range b.previous.routes {
		if r.balancer != nil && r.balancer.port == key {
			return r.balancer
		}
	}
	return newBalancer(key)
}

// grants reports whether a load balancer serves a port. A status without ports grants all of them.
func grants(ingress corev1.LoadBalancerIngress, port int32, proto protocol) bool {
	return len(ingress.Ports) == 0 || slices.ContainsFunc(ingress.Ports, func(p corev1.PortStatus) bool {
		granted, _ := protocolOf(p.Protocol)
		return p.Port == port && granted == proto && p.Error == nil
	})
}

func affinityOf(s *corev1.Service) time.Duration {
	if s.Spec.SessionAffinity != corev1.ServiceAffinityClientIP {
		return 0
	}
	seconds := corev1.DefaultClientIPServiceAffinitySeconds
	if a := s.Spec.SessionAffinityConfig; a != nil && a.ClientIP != nil && a.ClientIP.TimeoutSeconds != nil {
		seconds = *a.ClientIP.TimeoutSeconds
	}
	return time.Duration(seconds) * time.Second
}
