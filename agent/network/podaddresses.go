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

// awaitAddress waits until an address receives. The kernel completes an IPv6 address in the background.
func awaitAddress(ctx context.Context, h *netlink.Handle, link netlink.Link, a netip.Addr) error {
	if a.Is4() {
		return nil
	}
	return poll(ctx, a.String(), func() (bool, error) {
		way, err := h.RouteGetWithOptions(a.AsSlice(), &netlink.RouteGetOptions{OifIndex: link.Attrs().Index})
		return len(way) > 0 && way[0].Type == unix.RTN_LOCAL, ignore(err, unix.ENETUNREACH)
	})
}

func configurePod(ctx context.Context, pod *netlink.Handle, link netlink.Link, addr netip.Addr) error {
	err := pod.AddrReplace(link, singleAddress(addr, netlink.SCOPE_UNIVERSE))
	if addr.Is6() && errors.Is(err, unix.EACCES) {
		return fmt.Errorf("address %s: IPv6 is off in the pod: remove its sysctl disable_ipv6: %w", addr, err)
	}
	if err != nil {
		return fmt.Errorf("address %s: %w", addr, err)
	}
	route := &netlink.Route{
		LinkIndex: link.Attrs().Index, Dst: ipnet(everything(addr)), Gw: gatewayFor(addr).AsSlice(), Flags: int(netlink.FLAG_ONLINK),
	}
	if err := pod.RouteReplace(route); err != nil {
		return fmt.Errorf("route: %w", err)
	}
	return awaitAddress(ctx, pod, link, addr)
}

// configureNode needs a raised link.
func (l *links) configureNode(link netlink.Link, addr netip.Addr) error {
	if err := l.node.nl.AddrReplace(link, singleAddress(gatewayFor(addr), netlink.SCOPE_LINK)); err != nil {
		return fmt.Errorf("address %s: %w", gatewayFor(addr), err)
	}
	route := &netlink.Route{
		LinkIndex: link.Attrs().Index, Dst: host(addr), Src: l.node.ips.For(addr).AsSlice(),
		Scope: netlink.SCOPE_LINK, Protocol: routeProtocol,
	}
	if err := l.node.nl.RouteReplace(route); err != nil {
		return fmt.Errorf("route to %s: %w", addr, err)
	}
	return nil
}

// restore configures the node's end of each pod's link again if its address or route is missing. An IPv6 route loses
// only its source when the node's address goes away.
func (l *links) restore(rs routes, families []*leases) (changed bool, err error) {
	for _, family := range families {
		addressed, listErr := l.node.linksWith(gatewayFor(family.prefix.Addr()))
		if listErr != nil {
			return changed, listErr
		}
		for uid, addr := range family.state.Pods {
			r := rs.have[routeKey{unix.RT_TABLE_MAIN, single(addr)}]
			if l.attaching[uid] || r.Src != nil && slices.Contains(addressed, r.LinkIndex) {
				continue
			}
			link, linkErr := l.node.nl.LinkByName(LinkName(uid))
			if linkErr == nil {
				linkErr = errors.Join(l.node.nl.LinkSetUp(link), l.configureNode(link, addr))
			}
			changed = changed || linkErr == nil
			if ignore(linkErr, unix.ENODEV) != nil { // a link ends with its pod's namespace
				err = errors.Join(err, fmt.Errorf("link of pod %s: %w", uid, linkErr))
			}
		}
	}
	return changed, err
}
