package agent

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/sites"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/memory"
)

// newSites needs the agent's network and pods.
func newSites(a *agent) *sites.Sites {
	machines := &nodeAddrSet{nodes: a.cluster.nodes.List}
	return sites.New(sites.Config{
		NodeName: a.Name, API: a.client, Services: a.cluster.feed, Pods: a.desired.Pods,
		Synced: []<-chan struct{}{a.synced, a.cluster.nodes.Synced(), a.policies.Ready()},
		Node:   func() *corev1.Node { return a.cluster.nodes.Get("", a.Name) },
		Guard: sites.Guard{IsPod: a.grant.Cluster.ClusterCIDRs().Contains, IsNode: machines.contains, Lookup: net.DefaultResolver.LookupNetIP,
			IsService: func(addr netip.Addr) bool { return a.network.ServiceRanges().Contains(addr) }},
		Inherited: a.inherited,
		Listen:    func(port uint16) (net.Listener, error) { return net.Listen("tcp", fmt.Sprintf(":%d", port)) },
		Intercept: a.proxy.UpdateLocal,
		Permits:   a.policies.PermitsSite,
		Dial:      new(net.Dialer).DialContext,
		Warn:      func(reason, message string) { a.cluster.recordNode(corev1.EventTypeWarning, reason, message) },
		AccessLog: os.Stdout, Log: a.Log, TuneMemory: memory.ForProxy().Run,
	})
}

// nodeAddrSet knows the addresses of all nodes and of this machine's interfaces. It lists them at most once a second.
type nodeAddrSet struct {
	nodes func() []*corev1.Node

	mu     sync.Mutex
	addrs  map[netip.Addr]bool
	listed time.Time
}

// contains answers true if the interfaces cannot be listed, because the caller then refuses the address.
func (m *nodeAddrSet) contains(addr netip.Addr) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.listed) < time.Second {
		return m.addrs[addr]
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return true
	}
	m.addrs, m.listed = map[netip.Addr]bool{}, time.Now()
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			m.addrs[p.Addr()] = true
		}
	}
	for _, n := range m.nodes() {
		for _, subnet := range dualstack.PodSubnets(n) {
			m.addrs[subnet.Addr()] = true // the node's address towards its pods
		}
		for _, a := range n.Status.Addresses {
			if ip, err := netip.ParseAddr(a.Address); err == nil {
				m.addrs[ip] = true
			}
		}
	}
	return m.addrs[addr]
}
