package virtualip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/netdump"
)

// lifetime is the number of seconds after which the kernel removes an address that is not renewed.
const lifetime = 3

// alternatives says what to do in a network that cannot move an address by ARP or NDP.
const alternatives = "leave --virtual-ip out, and use either a DNS name for all servers with --tls-san, " +
	"or your provider's floating IP with --floating-ip"

// link is the interface that carries the server's own address and the virtual one.
type link struct {
	device   netlink.Link
	address  netlink.Addr
	ethernet neighbor.Link
	conn     *neighbor.Conn
}

// openLink checks that ip can be used on the interface that has the address own, and opens a socket there. The socket is
// opened last, so there is nothing to close after an error.
func openLink(ip, own netip.Addr) (*link, error) {
	addresses, err := netdump.Addresses(netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list this machine's addresses: %w", err)
	}
	var home *netlink.Addr
	for _, a := range addresses {
		if a.IP.Equal(ip.AsSlice()) && a.ValidLft > lifetime {
			return nil, errors.New("this machine already has that address: choose an unused one")
		}
		if a.IP.Equal(own.AsSlice()) {
			home = &a
		}
	}
	if home == nil {
		return nil, fmt.Errorf("this server's address %s is not assigned to any network interface", own)
	}
	ones, bits := home.Mask.Size()
	if bits-ones <= 1 {
		return nil, fmt.Errorf("this server's address %s is on a routed or point-to-point link, so the servers share no network "+
			"in which an address can move: %s", home.IPNet, alternatives)
	}
	isBroadcast := home.Broadcast.Equal(ip.AsSlice())
	isNetworkAddress := home.IP.Mask(home.Mask).Equal(ip.AsSlice())
	if !home.Contains(ip.AsSlice()) || isBroadcast || isNetworkAddress {
		return nil, fmt.Errorf("it must be an unused host address in this server's network, %s; if the servers share no network, %s",
			home.IPNet, alternatives)
	}
	device, err := netlink.LinkByIndex(home.LinkIndex)
	if err != nil {
		return nil, fmt.Errorf("look up the interface of %s: %w", own, err)
	}
	ethernet, err := neighbor.LinkOf(device, ip)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, alternatives)
	}
	routes, _ := netlink.RouteList(device, netlink.FAMILY_ALL) // an incomplete list only weakens this check
	if slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Gw.Equal(ip.AsSlice()) }) {
		return nil, errors.New("it is the address of a gateway: choose an unused one")
	}
	conn, err := neighbor.Open(ethernet)
	if err != nil {
		return nil, err
	}
	// The address must never be the source of this machine's connections. A /32 has no route, and so is not chosen.
	// An IPv6 address has to be deprecated for that.
	address := netlink.Addr{IPNet: netlink.NewIPNet(ip.AsSlice()), ValidLft: lifetime, PreferedLft: lifetime}
	if ip.Is6() {
		address.PreferedLft = 0
		address.Flags = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
	}
	return &link{device, address, ethernet, conn}, nil
}

// renew adds the address, or starts its lifetime again.
func (l *link) renew() error { return netlink.AddrReplace(l.device, &l.address) }

func (l *link) release() error {
	err := netlink.AddrDel(l.device, &l.address)
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}
