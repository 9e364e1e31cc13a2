package announcer

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

// route returns the link by which the node would reach the address, and the node's own address there.
func route(address netip.Addr) (link neighbor.Link, source netip.Addr, err error) {
	routes, err := netlink.RouteGet(address.AsSlice())
	if err != nil {
		return link, source, fmt.Errorf("look up the route to the address: %w", err)
	}
	if len(routes) == 0 || routes[0].Src == nil {
		return link, source, errors.New("the node has no address of the same IP family")
	}
	device, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return link, source, fmt.Errorf("look up the route's interface: %w", err)
	}
	if link, err = neighbor.LinkOf(device, address); err != nil {
		return link, source, err
	}
	source, _ = netip.AddrFromSlice(routes[0].Src) // the kernel's address has a valid length
	return link, source.Unmap(), nil
}

// placement is where and at which rank the node competes for an address.
type placement struct {
	address, source netip.Addr
	link            neighbor.Link
	rank            int
	front           []neighbor.MAC // of the other candidates in the front ranks
	err             error
}

// place finds the link and the rank for each address. It runs in its own goroutine, because a route lookup can block
// while the kernel removes links, and the elections must not stall.
func place(all []candidates, node string, nodes []*corev1.Node) (placements []placement) {
	neighbors := map[int]map[netip.Addr]neighbor.MAC{}
	for _, c := range all {
		p := placement{address: c.address, rank: c.rank(node, nodes)}
		// A failed lookup affects only this address. Its placement carries the error back to the announcer.
		p.link, p.source, p.err = route(c.address)
		if p.err == nil && neighbors[p.link.Index] == nil {
			// If the kernel's neighbor table cannot be read, the map is empty, and other nodes get only the broadcasts.
			neighbors[p.link.Index] = p.link.Neighbors()
		}
		for _, other := range c.front(nodes) {
			if mac, ok := neighbors[p.link.Index][nodeAddress(other)]; ok {
				p.front = append(p.front, mac)
			}
		}
		placements = append(placements, p)
	}
	return placements
}
