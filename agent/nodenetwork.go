package agent

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/dns"
	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/dualstack"
)

// openNetwork prepares the node's network, and starts the proxy with the DNS server behind it.
func (a *agent) openNetwork(ctx context.Context) (err error) {
	g, inherited := a.grant.Cluster, inheritProxy(a)
	defer inherited.Close()
	if a.network, err = network.Setup(ctx, network.Config{Node: a.Name, NodeIPs: a.nodeIPs, PodCIDRs: dualstack.PodSubnets(a.node),
		ClusterCIDRs: g.ClusterCIDRs(), ServiceCIDRs: g.ServiceCIDRs(), StateDir: a.data("network"), Overlay: a.Overlay,
		Inherit:          inherited != nil,
		WireGuardKey:     a.wireGuardKey,
		AddressesChanged: a.hostPorts.raise,
		Warn:             func(reason, message string) { a.cluster.recordNode(corev1.EventTypeWarning, reason, message) },
	}, a.Log); err != nil {
		return err
	}
	a.dns = dns.New(dns.Config{Addr: g.DNS, Domain: g.Domain, SettingsWait: dnsSettingsWait,
		Internal: inClusterRanges(a), ResolvConf: a.ResolvConf}, a.Log)
	a.proxy, err = startProxy(a, inherited)
	return err
}

// feedNetwork starts the loops that pass Services, nodes and host ports to the proxy, DNS and the routes.
func (a *agent) feedNetwork(ctx context.Context, wg *sync.WaitGroup) {
	runPolicies(ctx, wg, a)
	feed := func(start func(ctx context.Context, wg *sync.WaitGroup, a *agent, fed func())) <-chan struct{} {
		fed := make(chan struct{})
		start(ctx, wg, a, sync.OnceFunc(func() { close(fed) }))
		return fed
	}
	required := []<-chan struct{}{feed(feedDNS), feed(feedProxy), feed(feedHostPorts), a.policies.Ready()}
	optional := []<-chan struct{}{feed(feedServiceRanges), a.sites.Ready()}
	wg.Go(func() { resumeProxy(ctx, a, required, optional) })
	wg.Go(func() {
		onChange(ctx, a.nodes, 0, func() {
			a.proxy.UpdateTopology()
			setPeers(a.network, a.cluster.nodes.List(), a.Log)
		})
	})
}

func setPeers(net *network.Network, nodes []*corev1.Node, log *slog.Logger) {
	var peers []network.Peer
	for _, n := range nodes {
		if ips, subnets := dualstack.NodeAddrs(n), dualstack.PodSubnets(n); len(ips) > 0 && len(subnets) > 0 { // otherwise it is not registered yet
			peers = append(peers, network.Peer{Node: n.Name, NodeIPs: ips, PodCIDRs: subnets,
				Overlay: network.Overlay(n.Annotations[network.OverlayAnnotation]), WireGuard: n.Annotations[wireguard.Annotation]})
		}
	}
	slices.SortFunc(peers, func(x, y network.Peer) int { return cmp.Compare(x.Node, y.Node) })
	if err := net.SetPeers(peers); err != nil {
		log.Error("the routes to other nodes could not be set", "error", err)
	}
}

// watchSubnet fails when the Node gets another pod subnet, as it may when it is registered anew after a restore.
// The next agent gives new pods addresses of the new subnet.
func watchSubnet(ctx context.Context, c *cluster, subnet dualstack.Prefixes, changes signal) error {
	for {
		if n := c.nodes.Get("", c.node); n != nil && n.Spec.PodCIDR != "" && !slices.Equal(dualstack.PodSubnets(n), subnet) {
			return fmt.Errorf("the node's pod subnet is %s now, and was %s: start the agent again", dualstack.PodSubnets(n), subnet)
		}
		select {
		case <-changes:
		case <-ctx.Done():
			return nil
		}
	}
}
