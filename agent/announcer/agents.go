package announcer

import (
	"net/netip"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/gossip"
)

// nodeAddress returns the address at which the node's agent gossips, or the zero address.
func nodeAddress(node *corev1.Node) netip.Addr {
	if node == nil {
		return netip.Addr{}
	}
	addrs := dualstack.NodeAddrs(node)
	if len(addrs) == 0 {
		return netip.Addr{}
	}
	return addrs[0]
}

// gossipPorts returns each node's gossip port, which accepts TCP connections for as long as the node's agent runs.
func gossipPorts(nodes []*corev1.Node) (ports []netip.AddrPort) {
	for _, node := range nodes {
		if port, err := strconv.ParseUint(node.Annotations[gossip.PortAnnotation], 10, 16); err == nil {
			ports = append(ports, netip.AddrPortFrom(nodeAddress(node), uint16(port)))
		}
	}
	return ports
}
