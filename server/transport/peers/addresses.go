package peers

import (
	"cmp"
	"net"
	"net/netip"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/server/consensus"
)

// ServerURLs returns the base URLs of the members.
func ServerURLs(members []consensus.Member) []string {
	var urls []string
	for _, m := range members {
		urls = append(urls, "https://"+m.Address)
	}
	return urls
}

// GossipAddresses returns the gossip addresses of all Raft members and of all agents that have a Node and gossip.
func GossipAddresses(members []consensus.Member, v fsm.View, gossipPort uint16) []string {
	var peers []string
	port := strconv.Itoa(int(gossipPort))
	for _, m := range members {
		peers = append(peers, net.JoinHostPort(Host(m.Address), port))
	}
	for o := range v.List("nodes", "") {
		node := o.Value.(*corev1.Node)
		if nodenet.IsOutside(node) {
			continue
		}
		for _, a := range node.Status.Addresses {
			if a.Type == corev1.NodeInternalIP {
				peers = append(peers, net.JoinHostPort(a.Address, cmp.Or(node.Annotations[gossip.PortAnnotation], port)))
				break // an agent listens on its first address only
			}
		}
	}
	return peers
}

// GossipPorts returns each member's IP address with the gossip port.
func GossipPorts(members []consensus.Member, port uint16) (ports []netip.AddrPort) {
	for _, m := range members {
		if address, err := netip.ParseAddrPort(m.Address); err == nil {
			ports = append(ports, netip.AddrPortFrom(address.Addr(), port))
		}
	}
	return ports
}

// Host returns the address without its port.
func Host(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}
