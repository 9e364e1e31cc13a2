package proxy

import (
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/dualstack"
)

// apiService leads to the cluster's servers.
var apiService = types.NamespacedName{Namespace: corev1.NamespaceDefault, Name: "kubernetes"}

// service is a Service with its routes.
type service struct {
	servicefeed.Entry
	stats    *stats
	routes   []*route
	sleep    sleepState
	reserved []netip.Addr // for Interceptor.Reserve
	// dependsOnHosts is set if the routes depend on the addresses of nodes and servers.
	dependsOnHosts bool
}

// topology holds the facts about machines that routes depend on.
type topology struct {
	zone           string // of this node
	nodes, servers map[netip.Addr]bool
	ranges         dualstack.Prefixes // of pods and Services
}

// Update applies the Services that have changed.
func (p *Proxy) Update(changed []servicefeed.Entry) {
	p.updating.Lock()
	defer p.updating.Unlock()
	for _, e := range changed {
		if e.Name != apiService {
			continue
		}
		if servers := endpointAddrs(e); len(servers) > 0 && !maps.Equal(servers, p.topology.servers) {
			p.topology.servers = servers
			p.rebuild(p.entries(false))
		}
	}
	p.table.nat.complete = true
	p.rebuild(changed)
}

// endpointAddrs returns the IP addresses of a Service's endpoints. It skips addresses that cannot be parsed.
func endpointAddrs(e servicefeed.Entry) map[netip.Addr]bool {
	addrs := map[netip.Addr]bool{}
	for _, slice := range e.Slices {
		for _, endpoint := range slice.Endpoints {
			for _, text := range endpoint.Addresses {
				if ip, err := netip.ParseAddr(text); err == nil {
					addrs[ip] = true
				}
			}
		}
	}
	return addrs
}

// UpdateTopology reads the nodes and the ranges of Config again. UpdateHostPorts must follow a change of the ranges.
func (p *Proxy) UpdateTopology() {
	p.updating.Lock()
	defer p.updating.Unlock()
	old := p.topology
	nodes := p.cfg.Nodes()
	p.topology.nodes = map[netip.Addr]bool{}
	p.topology.ranges = slices.Concat(p.cfg.PodRanges(), p.cfg.ServiceRanges())
	for _, ip := range p.cfg.NodeIPs {
		p.topology.nodes[ip] = true
	}
	for _, n := range nodes {
		for _, ip := range dualstack.NodeAddrs(n) {
			p.topology.nodes[ip] = true
		}
		if n.Name == p.cfg.Node {
			p.topology.zone = n.Labels[corev1.LabelTopologyZone]
		}
	}
	p.tunnels.setNodes(nodes)
	all := old.zone != p.topology.zone || !slices.Equal(old.ranges, p.topology.ranges)
	if all || !maps.Equal(old.nodes, p.topology.nodes) {
		p.rebuild(p.entries(all))
	}
}

// entries returns all Services, or only those that depend on the addresses of nodes and servers.
func (p *Proxy) entries(all bool) []servicefeed.Entry {
	var entries []servicefeed.Entry
	for _, s := range p.services {
		if all || s.dependsOnHosts {
			entries = append(entries, s.Entry)
		}
	}
	return entries
}

// rebuild replaces the routes of some Services. The caller holds p.updating.
func (p *Proxy) rebuild(entries []servicefeed.Entry) {
	var old, now []*route
	reserved := map[netip.Addr]int{}
	for _, e := range entries {
		before := p.services[e.Name]
		if before == nil {
			before = &service{stats: p.statsFor(e.Name)}
			p.armAlarm(before.stats)
		}
		after := &service{Entry: e, stats: before.stats}
		if e.Service != nil && serviceproxy.Serves(e.Service) {
			b := &builder{cfg: &p.cfg, topology: &p.topology, health: p.healthChecks, service: after, previous: before}
			b.build()
			p.services[e.Name] = after
		} else {
			delete(p.services, e.Name)
		}
		old = append(old, before.routes...)
		now = append(now, after.routes...)
		for _, ip := range before.reserved {
			reserved[ip]--
		}
		for _, ip := range after.reserved {
			reserved[ip]++
		}
	}
	p.report(p.table.replace(old, now))
	p.announceRoutes(old)
	p.report(p.reserve(reserved))
}

// reserve adjusts the count of Services that use each address. It reserves an address for its first Service, and releases
// it after its last.
func (p *Proxy) reserve(differences map[netip.Addr]int) error {
	var add, remove []netip.Addr
	for ip, difference := range differences {
		p.reserved[ip] += difference
		switch p.reserved[ip] {
		case 0:
			delete(p.reserved, ip)
			remove = append(remove, ip)
		case difference:
			add = append(add, ip)
		}
	}
	return p.cfg.Interceptor.Reserve(add, remove)
}

func (p *Proxy) report(err error) {
	if err != nil {
		p.log.Warn("cannot apply a change to Services or host ports yet; retrying", "error", err)
	}
}
