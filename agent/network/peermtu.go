package network

import (
	"cmp"
	"net/netip"

	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/agent/network/wireguard"
)

// pathMTU returns the smallest MTU of this node, of the subnet's owner, and of a relay between them. A node may report none.
func (s remoteSubnet) pathMTU(own int) int {
	return min(own, cmp.Or(s.owner.MTU, own), cmp.Or(s.peer.MTU, own))
}

// limitToPeers lowers the MTU of each route to a node that takes smaller packets than this one. The kernel then tells a pod that
// sends a larger one, whereas the network might drop it in silence.
func (pg *peering) limitToPeers(wanted []netlink.Route, byPath map[path][]remoteSubnet) error {
	if len(wanted) == 0 {
		return nil
	}
	own, err := pg.node.pathMTU()
	if err != nil {
		return err
	}
	headers := map[path]int{overlayPath: pg.overlay.overhead(), encryptedPath: wireguard.Overhead}
	limits := map[netip.Prefix]int{}
	for way, subnets := range byPath {
		for _, s := range subnets {
			if mtu := s.pathMTU(own); mtu < own {
				limits[s.prefix] = max(mtu-headers[way], pg.node.minLinkMTU(), minMTUIPv4)
			}
		}
	}
	for i, route := range wanted {
		wanted[i].MTU = cmp.Or(limits[keyOf(route).dst], route.MTU)
	}
	return nil
}
