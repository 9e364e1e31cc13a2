package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// addressTunnel gives the link of VXLAN or WireGuard the first address of each pod subnet.
func addressTunnel(n *node, link netlink.Link, stacks []stack) error {
	for _, s := range stacks {
		addressed, err := n.linksWith(s.subnet.Addr())
		if err != nil {
			return err
		}
		if slices.Contains(addressed, link.Attrs().Index) {
			continue
		}
		if err := n.nl.AddrReplace(link, singleAddress(s.subnet.Addr(), netlink.SCOPE_LINK)); err != nil {
			return fmt.Errorf("add address %s: %w", s.subnet.Addr(), err)
		}
		// The address must be usable before a route can have it as its source.
		if err := awaitAddress(context.Background(), n.nl, link, s.subnet.Addr()); err != nil {
			return err
		}
	}
	return nil
}

func tunnelRoute(link netlink.Link, s remoteSubnet, gateway netip.Addr) netlink.Route {
	return netlink.Route{
		Table: unix.RT_TABLE_MAIN, LinkIndex: link.Attrs().Index, Dst: ipnet(s.prefix), Gw: gateway.AsSlice(),
		// Answers to the tunnel's own address come back through it, which a strict reverse-path check requires.
		Flags: int(netlink.FLAG_ONLINK), Src: s.local.subnet.Addr().AsSlice(),
	}
}

// removeLink removes a link, if it exists.
func removeLink(n *node, name string) error {
	link, err := n.nl.LinkByName(name)
	if err == nil {
		err = n.nl.LinkDel(link)
	}
	if err := ignore(err, unix.ENODEV); err != nil {
		return fmt.Errorf("remove the link %s: %w", name, err)
	}
	return nil
}
