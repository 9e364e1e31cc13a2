package agent

import (
	"context"
	"net/netip"
	"sync"

	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/proxy/sctp"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/dualstack"
)

// startProxy needs the node's network and its DNS server.
func startProxy(a *agent, inherited *proxy.Handover) (*proxy.Proxy, error) {
	g := a.grant.Cluster
	nat := sctp.New(sctp.Config{PodCIDRs: dualstack.PodSubnets(a.node), Transact: a.network.Transact})
	a.network.KeepTable("holt-sctp", nat.Ensure)
	return proxy.Start(proxy.Config{
		Node: a.Name, NodeIPs: a.nodeIPs, PodCIDRs: dualstack.PodSubnets(a.node), ClusterCIDRs: g.ClusterCIDRs(), ServiceRanges: a.network.ServiceRanges,
		Nodes: a.cluster.nodes.List, Secret: a.grant.GossipKey, Inherited: inherited,
		Permits: a.policies.Permits, Changed: a.policies.SetDestination,
		Interceptor: a.network, Translate: nat.Set, DNS: a.dns, DNSAddr: netip.AddrPortFrom(g.DNS, 53),
	}, a.Log)
}

// feedProxy passes Services to the proxy, and the servers' addresses to the client.
// It calls fed after each batch of Services.
func feedProxy(ctx context.Context, wg *sync.WaitGroup, a *agent, fed func()) {
	endpoints := newSignal()
	wg.Go(func() { followServers(ctx, a, endpoints) })
	wg.Go(func() {
		select {
		case <-a.cluster.nodes.Synced(): // no Service may capture or dial their addresses
		case <-ctx.Done():
			return
		}
		a.proxy.UpdateTopology()
		a.cluster.feed.Follow(ctx, func(changed []servicefeed.Entry) {
			endpoints.raise()
			a.proxy.Update(changed)
			fed()
		})
	})
}

// feedHostPorts passes the pods' host ports to the proxy. It calls fed whenever they include the pods of the API.
func feedHostPorts(ctx context.Context, wg *sync.WaitGroup, a *agent, fed func()) {
	a.hostPorts.raise() // static pods may be running already
	wg.Go(func() {
		onChange(ctx, a.hostPorts, 0, func() {
			if isClosed(a.synced) {
				defer fed()
			}
			a.policies.PodsChanged()
			a.proxy.UpdateHostPorts(a.desired.Pods(), a.network.Addresses())
		})
	})
}
