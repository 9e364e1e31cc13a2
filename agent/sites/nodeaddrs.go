package sites

import (
	"net"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// IsNodeAddr returns a Guard.IsNode for the given Nodes and this machine.
func IsNodeAddr(nodes func() []*corev1.Node) func(netip.Addr) bool {
	return (&nodeAddrSet{nodes: nodes}).contains
}

// nodeAddrSet knows the addresses of all nodes and of this machine's interfaces. It lists them at most once a second.
type nodeAddrSet struct {
	nodes func() []*corev1.Node

	mu     sync.Mutex
	addrs  map[netip.Addr]bool
	listed time.Time
}

// contains fails closed: if the interfaces cannot be listed, it returns true, which makes the caller reject the address.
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
	m.addrs = map[netip.Addr]bool{}
	m.listed = time.Now()
	// Both loops skip entries that are not IP addresses, such as a Node's host name.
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
