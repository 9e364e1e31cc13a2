package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// gatewayFor returns every pod's next hop in a family. The node's end of the pod's link answers for it.
func gatewayFor(like netip.Addr) netip.Addr {
	if like.Is6() {
		return netip.AddrFrom16([16]byte{0xfe, 0x80, 15: 1})
	}
	return netip.AddrFrom4([4]byte{169, 254, 1, 1})
}

// singleAddress describes an address without a network. It skips duplicate address detection, which takes over a second.
func singleAddress(a netip.Addr, scope netlink.Scope) *netlink.Addr {
	addr := &netlink.Addr{IPNet: host(a), Scope: int(scope), Flags: unix.IFA_F_NOPREFIXROUTE}
	if a.Is6() {
		addr.Flags |= unix.IFA_F_NODAD
	}
	return addr
}

// awaitAddress waits until an address can receive packets. The kernel finishes setting up an IPv6 address in the
// background.
func awaitAddress(ctx context.Context, h *netlink.Handle, link netlink.Link, a netip.Addr) error {
	if a.Is4() {
		return nil
	}
	return poll(ctx, a.String(), func() (bool, error) {
		// ENETUNREACH means that the address is not ready yet, so poll tries again.
		way, err := h.RouteGetWithOptions(a.AsSlice(), &netlink.RouteGetOptions{OifIndex: link.Attrs().Index})
		return len(way) > 0 && way[0].Type == unix.RTN_LOCAL, ignore(err, unix.ENETUNREACH)
	})
}

func configurePod(ctx context.Context, pod *netlink.Handle, link netlink.Link, addr netip.Addr) error {
	err := pod.AddrReplace(link, singleAddress(addr, netlink.SCOPE_UNIVERSE))
	if addr.Is6() && errors.Is(err, unix.EACCES) {
		return fmt.Errorf("add address %s: IPv6 is disabled in the pod; remove its disable_ipv6 sysctl: %w", addr, err)
	}
	if err != nil {
		return fmt.Errorf("add address %s: %w", addr, err)
	}
	route := &netlink.Route{
		LinkIndex: link.Attrs().Index, Dst: ipnet(everything(addr)), Gw: gatewayFor(addr).AsSlice(), Flags: int(netlink.FLAG_ONLINK),
	}
	if err := pod.RouteReplace(route); err != nil {
		return fmt.Errorf("add the default route: %w", err)
	}
	return awaitAddress(ctx, pod, link, addr)
}

// configureNode adds the gateway address and the route to the pod on the node's end of the link, which must be up.
func (l *links) configureNode(link netlink.Link, addr netip.Addr) error {
	if err := l.node.nl.AddrReplace(link, singleAddress(gatewayFor(addr), netlink.SCOPE_LINK)); err != nil {
		return fmt.Errorf("add address %s: %w", gatewayFor(addr), err)
	}
	route := &netlink.Route{
		LinkIndex: link.Attrs().Index, Dst: host(addr), Src: l.node.ips.For(addr).AsSlice(),
		Scope: netlink.SCOPE_LINK, Protocol: routeProtocol,
	}
	if err := l.node.nl.RouteReplace(route); err != nil {
		return fmt.Errorf("add the route to %s: %w", addr, err)
	}
	return nil
}

// restore reconfigures the node's end of each pod's link if its address or route is missing. It checks the route's
// source, because an IPv6 route survives the removal of the node's address and only loses its source. A link that fails
// does not stop the others, but a failure to list the addresses does.
func (l *links) restore(rs routes, families []*leases) (changed bool, err error) {
	for _, family := range families {
		addressed, listErr := l.node.linksWith(gatewayFor(family.prefix.Addr()))
		if listErr != nil {
			return changed, listErr
		}
		for uid, addr := range family.state.Pods {
			r := rs.have[routeKey{unix.RT_TABLE_MAIN, single(addr)}]
			intact := r.Src != nil && slices.Contains(addressed, r.LinkIndex)
			if l.attaching[uid] || intact {
				continue
			}
			linkErr := l.restoreLink(LinkName(uid), addr)
			changed = changed || linkErr == nil
			if ignore(linkErr, unix.ENODEV) != nil { // a link disappears with its pod's namespace
				err = errors.Join(err, fmt.Errorf("restore the network interface of pod %s: %w", uid, linkErr))
			}
		}
	}
	return changed, err
}

// restoreLink brings up the node's end of a pod's link, and adds its address and route.
func (l *links) restoreLink(name string, addr netip.Addr) error {
	link, err := l.node.nl.LinkByName(name)
	if err != nil {
		return fmt.Errorf("look for %s: %w", name, err)
	}
	if err := l.node.nl.LinkSetUp(link); err != nil {
		return fmt.Errorf("bring up %s: %w", name, err)
	}
	return l.configureNode(link, addr)
}
