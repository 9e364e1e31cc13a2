package agent

import (
	"context"
	"net/netip"
	"sync"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/dualstack"
)

// feedServiceRanges makes the ranges of ServiceCIDR objects local to the node. It calls fed after each change.
// Older servers refuse the watch.
func feedServiceRanges(ctx context.Context, wg *sync.WaitGroup, a *agent, fed func()) {
	changes := newSignal()
	cidrs := client.NewCache[networkingv1.ServiceCIDR](a.client, networkingv1.SchemeGroupVersion.WithResource("servicecidrs"), "", changes.raise, a.Log)
	wg.Go(func() { cidrs.Run(ctx) })
	wg.Go(func() {
		select {
		case <-a.cluster.nodes.Synced():
		case <-ctx.Done():
			return
		}
		onChange(ctx, changes, 0, func() {
			var ranges []netip.Prefix
			for _, c := range cidrs.List() {
				ranges = append(ranges, dualstack.ValidPrefixes(c.Spec.CIDRs...)...)
			}
			if err := a.network.SetServiceRanges(ranges, machineAddrs(a.cluster.nodes.List(), a.client.Servers())); err != nil {
				a.Log.Error("a service range is not served", "error", err)
				a.cluster.recordNode(corev1.EventTypeWarning, "ServiceRangeNotServed", err.Error())
			}
			a.proxy.UpdateTopology()
			a.hostPorts.raise()
			fed()
		})
	})
}

// machineAddrs returns the addresses of the nodes, and of the servers at the given URLs.
func machineAddrs(nodes []*corev1.Node, servers []string) (addrs []netip.Addr) {
	for _, n := range nodes {
		addrs = append(addrs, dualstack.NodeAddrs(n)...)
	}
	for _, url := range servers {
		host, _ := hostOf(url)
		if ip, err := netip.ParseAddr(host); err == nil {
			addrs = append(addrs, ip)
		}
	}
	return addrs
}
