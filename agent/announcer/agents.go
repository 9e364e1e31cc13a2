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
	if node != nil {
		if all := dualstack.NodeAddrs(node); len(all) > 0 {
			return all[0]
		}
	}
	return netip.Addr{}
}

// gossipPorts returns for each node a TCP port that is open while its agent lives.
func gossipPorts(nodes []*corev1.Node) (ports []netip.AddrPort) {
	for _, node := range nodes {
		if port, err := strconv.ParseUint(node.Annotations[gossip.PortAnnotation], 10, 16); err == nil {
			ports = append(ports, netip.AddrPortFrom(nodeAddress(node), uint16(port)))
		}
	}
	return ports
}
