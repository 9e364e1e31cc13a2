package agent

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/holt-project/holt/agent/announcer"
	"github.com/holt-project/holt/agent/dns"
	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/proxy/sctp"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/agent/sites"
	"github.com/holt-project/holt/agent/sites/siteprocess"
	"github.com/holt-project/holt/agent/waker"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/linux/memory"
)

// dnsSettingsWait is short, because outside names must resolve even if no server sends the settings.
const dnsSettingsWait = time.Second

// traffic holds the components that carry the packets of pods and Services. feeds.go keeps them up to date.
type traffic struct {
	network  *network.Network
	policies *networkpolicy.Enforcer
	metadata *metadataAccess
	dns      *dns.Server
	proxy    *proxy.Proxy
	silence  *silence.Record
	waker    *waker.Waker
	syncs    syncMetrics
}

// openTraffic sets up the node's network, and starts the proxy with the DNS server behind it. It takes the proxy's sockets
// out of inherited. Closing t closes whatever was opened, even if openTraffic fails.
func openTraffic(t *tasks, cfg *Config, self member, r registration, cluster *cluster, desired *desired, policies *networkpolicy.Enforcer,
	inherited map[string]*os.File) (*traffic, error) {
	granted := self.identity.Grant.Cluster
	handover := proxy.TakeStored(inherited, cfg.Log)
	defer handover.Close()
	publicLinks, err := network.FindPublicLinks()
	if err != nil {
		return nil, err
	}
	podNet, err := network.Setup(t.ctx, network.Config{Node: cfg.Name, NodeIPs: self.ips, PodCIDRs: r.subnets,
		ClusterCIDRs: r.podRanges, ServiceCIDRs: granted.ServiceCIDRs(), StateDir: cfg.data("network"), Overlay: cfg.Overlay,
		Inherit: handover != nil, WireGuardKey: r.wireGuardKey, WireGuardOnDemand: !cfg.WireGuard, PublicEndpoint: r.publicEndpoint,
		Outside: self.outside, MTU: cfg.MTU, PathsChanged: raise(cluster.wake.nodeStatus, cluster.wake.peers),
		AddressesChanged: cluster.wake.hostPorts.raise, Warn: cluster.warn, PublicLinks: publicLinks,
	}, cfg.Log)
	if err != nil {
		return nil, err
	}
	t.afterStop(podNet.Close)
	names := dns.New(dns.Config{Addr: granted.DNS, Domain: granted.Domain, SettingsWait: dnsSettingsWait, ResolvConf: cfg.ResolvConf,
		Internal: func(addr netip.Addr) bool {
			return podNet.PodRanges().Contains(addr) || podNet.ServiceRanges().Contains(addr)
		},
	}, cfg.Log)
	nat := sctp.New(sctp.Config{PodCIDRs: r.subnets, Transact: podNet.Transact})
	podNet.KeepTable("holt-sctp", nat.Ensure)
	warnings := newClientWarnings(podNet, policies, cluster, desired, granted.Domain)
	wakes := waker.New(t.ctx, self.api, cluster.feed, cfg.Log)
	silent := silence.New(silence.Config{Node: cfg.Name, Probe: silence.Prober{PodCIDRs: r.subnets}.Probe, Log: cfg.Log})
	t.afterStop(silent.Close)
	relay, err := proxy.Start(proxy.Config{
		Node: cfg.Name, NodeIPs: self.ips, ExternalIPs: cfg.externalIPs(), PodCIDRs: r.subnets,
		PodRanges: podNet.PodRanges, ServiceRanges: podNet.ServiceRanges,
		Nodes: cluster.nodes.List, Secrets: self.identity.GossipKeys(), Inherited: handover,
		Answered: dns.NewFailures(warnings.lookupFailed).Observe, Clients: warnings,
		Permits: policies.Permits, Changed: policies.SetDestination, Wake: wakes.Wake, Suspect: silent.Suspect,
		Interceptor: podNet, Holder: podNet, Misses: podNet, Translate: nat.Set, DNS: names, DNSAddr: netip.AddrPortFrom(granted.DNS, ports.DNS),
	}, cfg.Log)
	if err != nil {
		return nil, err
	}
	t.afterStop(relay.CloseAndStore)
	setSecrets := func(keys [][]byte) error {
		relay.SetSecrets(keys)
		return nil
	}
	tr := &traffic{network: podNet, policies: policies, metadata: newMetadataAccess(podNet, cluster),
		dns: names, proxy: relay, silence: silent, waker: wakes, syncs: newSyncMetrics()}
	return tr, self.identity.UseGossipKeys(setSecrets)
}

// newSites creates the server for Ingresses and Gateways. It takes the sockets that openTraffic has left in inherited.
func newSites(cfg *Config, self member, cluster *cluster, desired *desired, tr *traffic, inherited map[string]*os.File) *sites.Sites {
	limit, _ := cfg.sitesMemory() // validate has checked it
	launcher := &siteprocess.Launcher{Command: []string{"holt", "agent", SitesCommand}, Node: cfg.Name,
		Cgroup: SitesCgroup(cfg.CgroupRoot), MemoryLimit: limit, Log: cfg.Log}
	return sites.New(sites.Config{
		NodeName: cfg.Name, API: self.api, Services: cluster.feed, Pods: desired.Pods, Node: cluster.ownNode,
		Synced: []<-chan struct{}{desired.synced, cluster.own.Synced(), cluster.nodes.Synced(), tr.policies.Ready()},
		Guard: sites.Guard{
			IsPod:     func(addr netip.Addr) bool { return tr.network.PodRanges().Contains(addr) },
			IsService: func(addr netip.Addr) bool { return tr.network.ServiceRanges().Contains(addr) },
			IsNode:    sites.IsNodeAddr(cluster.nodes.List),
			Lookup:    net.DefaultResolver.LookupNetIP,
		},
		Inherited: inherited,
		Listen:    func(port uint16) (net.Listener, error) { return net.Listen("tcp", fmt.Sprintf(":%d", port)) },
		Intercept: tr.proxy.UpdateLocal,
		Launch:    launcher.Launch,
		Permits:   tr.policies.PermitsSite, PermitsChanged: tr.policies.Changed(),
		Dial:      new(net.Dialer).DialContext,
		Warn:      cluster.warn,
		Wake:      tr.waker.Wake,
		Silence:   tr.silence,
		AccessLog: os.Stdout, Log: cfg.Log, TuneMemory: memory.New().Run,
	})
}

// startAnnouncer makes the node compete for the addresses of load balancers.
func startAnnouncer(t *tasks, cfg *Config, c *cluster) {
	a := announcer.New(announcer.Config{Node: cfg.Name, Nodes: c.nodes.List, Own: c.ownNode, Record: c.events.Record,
		Restarting: func() bool { return cfg.upgradeDowntime() > 0 },
		Check: func(ctx context.Context) error {
			_, err := c.api.Fetch(ctx, "/readyz")
			return err
		},
	}, cfg.Log)
	t.start(a.Run)
	t.start(func(ctx context.Context) {
		c.feed.Follow(ctx, func(changed []servicefeed.Entry) { a.Update(ctx, changed) })
	})
}
