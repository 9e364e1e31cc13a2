package agent

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/serverlist"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
)

const (
	// resumeTimeout bounds the wait for a server. Static pods and outside names are served without one.
	resumeTimeout = 15 * time.Second
	// optionalTimeout bounds the further wait for the Service ranges and the sites, which most clients do not need.
	optionalTimeout = 2 * time.Second
)

// start runs the network and the policies, and feeds all parts from the caches. sitesReady is closed when the sites have
// their routes.
func (tr *traffic) start(t *tasks, cluster *cluster, desired *desired, sitesReady <-chan struct{}) {
	t.startVital("network repair", tr.network.Run)
	tr.network.KeepTable(networkpolicy.TableName, tr.policies.Repair)
	tr.metadata.start(t, desired)
	t.start(tr.policies.Run)
	t.start(func(ctx context.Context) {
		networkpolicy.WatchPolicies(ctx, cluster.api, tr.policies, desired.synced, cluster.nodes.Synced())
	})
	required := []<-chan struct{}{tr.feedDNS(t, cluster), tr.feedProxy(t, cluster), tr.feedHostPorts(t, desired), tr.policies.Ready()}
	optional := []<-chan struct{}{tr.feedServiceRanges(t, cluster), sitesReady}
	t.start(func(ctx context.Context) { tr.resume(ctx, required, optional, cluster.log) })
	tr.feedPeers(t, cluster)
}

// latch returns a channel, and a function that closes it. The function may be called again.
func latch() (<-chan struct{}, func()) {
	c := make(chan struct{})
	return c, sync.OnceFunc(func() { close(c) })
}

// feedDNS passes Services and the administrator's settings to the DNS server. fed is closed after the first Services.
func (tr *traffic) feedDNS(t *tasks, cluster *cluster) (fed <-chan struct{}) {
	fed, markFed := latch()
	t.start(func(ctx context.Context) { tr.dns.FollowSettings(ctx, cluster.api) })
	t.start(func(ctx context.Context) {
		cluster.feed.Follow(ctx, func(changed []servicefeed.Entry) {
			tr.dns.Update(changed)
			markFed()
		})
	})
	return fed
}

// feedProxy passes Services to the proxy. fed is closed after the first Services.
func (tr *traffic) feedProxy(t *tasks, cluster *cluster) (fed <-chan struct{}) {
	fed, markFed := latch()
	t.start(func(ctx context.Context) {
		if !client.AwaitAll(ctx, cluster.nodes.Synced()) { // no Service may capture or dial a node's address
			return
		}
		tr.proxy.UpdateTopology()
		cluster.feed.Follow(ctx, func(changed []servicefeed.Entry) {
			defer tr.syncs.observe(time.Now())
			tr.proxy.Update(changed)
			markFed()
		})
	})
	return fed
}

// feedHostPorts passes the pods' host ports to the proxy. fed is closed once they include the pods of the API.
func (tr *traffic) feedHostPorts(t *tasks, desired *desired) (fed <-chan struct{}) {
	fed, markFed := latch()
	desired.wake.hostPorts.raise() // static pods may be running already
	t.start(func(ctx context.Context) {
		onChange(ctx, desired.wake.hostPorts, 0, func() {
			if isClosed(desired.synced) {
				defer markFed()
			}
			tr.policies.PodsChanged()
			tr.proxy.UpdateHostPorts(desired.Pods(), tr.network.Addresses())
		})
	})
	return fed
}

// feedServiceRanges makes the ranges of ServiceCIDR objects local to the node. fed is closed after the first list, even if
// its ranges could not be applied.
func (tr *traffic) feedServiceRanges(t *tasks, cluster *cluster) (fed <-chan struct{}) {
	fed, markFed := latch()
	changes := newSignal()
	resource := networkingv1.SchemeGroupVersion.WithResource("servicecidrs")
	cidrs := client.NewCache[networkingv1.ServiceCIDR](cluster.api, resource, "", changes.raise, cluster.log)
	t.start(cidrs.Run)
	t.start(func(ctx context.Context) {
		if !client.AwaitAll(ctx, cluster.nodes.Synced()) {
			return
		}
		onChange(ctx, changes, 0, func() {
			var ranges []netip.Prefix
			for _, c := range cidrs.List() {
				ranges = append(ranges, dualstack.ValidPrefixes(c.Spec.CIDRs...)...)
			}
			// The other ranges may have been applied despite an error, so the updates below run either way.
			if err := tr.network.SetServiceRanges(ranges, machineAddrs(cluster.nodes.List(), cluster.api.Servers())); err != nil {
				cluster.log.Error("failed to set up routing for a Service IP range", "error", err)
				cluster.warn("ServiceRangeNotServed", err.Error())
			}
			tr.proxy.UpdateTopology()
			cluster.wake.hostPorts.raise()
			markFed()
		})
	})
	return fed
}

// feedPodRanges passes the pod ranges of this node's Node to the network, and saves that Node for a start without a server.
func (tr *traffic) feedPodRanges(t *tasks, cluster *cluster, first dualstack.Prefixes, file string) {
	t.start(func(ctx context.Context) {
		if !client.AwaitAll(ctx, cluster.nodes.Synced()) { // without the Nodes, feedPeers would remove all routes
			return
		}
		onChange(ctx, cluster.wake.podRanges, 0, func() {
			own := cluster.ownNode()
			if own == nil || own.Spec.PodCIDR == "" {
				return
			}
			// The ranges can have changed despite an error. In that case, pass the change on and report the error too.
			changed, err := tr.network.SetPodRanges(podranges.Of(own, first))
			if changed {
				cluster.log.Info("the pod ranges have changed", "ranges", tr.network.PodRanges().String())
				tr.proxy.UpdateTopology()
				raise(cluster.wake.peers, cluster.wake.hostPorts)()
				err = errors.Join(err, node.Save(file, own))
			}
			if err != nil {
				cluster.log.Error("failed to set the pod ranges", "error", err)
				cluster.warn("PodRangesNotSet", err.Error())
			}
		})
	})
}

// machineAddrs returns the addresses of the nodes, and of the servers at the given URLs.
func machineAddrs(nodes []*corev1.Node, servers []string) (addrs []netip.Addr) {
	for _, n := range nodes {
		addrs = append(addrs, dualstack.NodeAddrs(n)...)
	}
	for _, host := range serverlist.Hosts(servers) {
		// A host that does not parse is a DNS name, and is skipped.
		if ip, err := netip.ParseAddr(host); err == nil {
			addrs = append(addrs, ip)
		}
	}
	return addrs
}

// feedPeers passes the Nodes to the proxy and to the record of silent nodes, and sets the routes to their pods.
func (tr *traffic) feedPeers(t *tasks, cluster *cluster) {
	t.start(func(ctx context.Context) { tr.silence.Follow(ctx, tr.proxy.SetSilence) })
	t.start(func(ctx context.Context) {
		onChange(ctx, cluster.wake.peers, 0, func() {
			tr.silence.SetNodes(cluster.nodes.List())
			tr.proxy.UpdateTopology()
			// A Node gets the setting together with its subnet, so the setting of a Node without one is unknown.
			if own := cluster.nodes.Get("", cluster.node); own != nil && own.Spec.PodCIDR != "" {
				setting := nodenet.Encryption(own.Annotations[nodenet.EncryptionAnnotation])
				tr.network.SetEncryption(setting, own.Annotations[nodenet.TrialAnnotation])
			}
			// The error is only logged, because the network's repair loop writes any routes that are still missing.
			if err := tr.network.SetPeers(network.PeersOf(cluster.nodes.List())); err != nil {
				cluster.log.Error("failed to set the routes to other nodes", "error", err)
			}
		})
	})
}

// resume serves the clients that have waited since the earlier agent stopped, once all routes are known.
func (tr *traffic) resume(ctx context.Context, required, optional []<-chan struct{}, log *slog.Logger) {
	await := func(limit time.Duration, all []<-chan struct{}) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		client.AwaitAll(ctx, all...)
	}
	// A timeout is not an error. The clients are then served with the routes that are known so far.
	await(resumeTimeout, required)
	await(optionalTimeout, optional)
	if ctx.Err() != nil {
		return
	}
	tr.proxy.Resume()
	if err := tr.network.TakeOver(); err != nil {
		log.Error("failed to write the network rules for Services; will retry", "error", err)
	}
}
