package network

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	rawnetlink "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/netdump"
	"github.com/holt-project/holt/internal/linux/thread"
)

// node is the node's network namespace and the handles that are used to configure it.
type node struct {
	ips       dualstack.Addrs  // the node's addresses
	maxMTU    int              // zero if only the uplink limits the packets
	ns        netns.NsHandle   // owned
	nl        *netlink.Handle  // bound to ns; owned
	netfilter *rawnetlink.Conn // bound to ns; owned
}

// openNode opens the namespace of the calling thread, to which the caller is locked. If it fails, it closes what it has
// opened, and ignores errors from that because nothing was written.
func openNode(ips dualstack.Addrs) (*node, error) {
	ns, err := netns.Get()
	if err != nil {
		return nil, fmt.Errorf("network: open the namespace: %w", err)
	}
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		_ = ns.Close()
		return nil, fmt.Errorf("network: open netlink: %w", err)
	}
	netfilter, err := rawnetlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		nl.Close()
		_ = ns.Close()
		return nil, fmt.Errorf("network: open nftables: %w", err)
	}
	return &node{ips: ips, ns: ns, nl: nl, netfilter: netfilter}, nil
}

func (n *node) close() {
	n.nl.Close()
	_ = n.netfilter.Close()
	_ = n.ns.Close()
}

// enter runs f on a thread in the node's namespace. It returns the error of f, or fails without calling f if the namespace
// cannot be entered.
func (n *node) enter(f func() error) error { return thread.InNetwork(int(n.ns), f) }

func setLoopbackUp(h *netlink.Handle) error {
	link, err := h.LinkByIndex(loopbackIndex)
	if err == nil {
		err = h.LinkSetUp(link)
	}
	if err != nil {
		return fmt.Errorf("bring up the loopback interface: %w", err)
	}
	return nil
}

// families returns the kernel's numbers of the node's families.
func (n *node) families() []int {
	var families []int
	for _, ip := range n.ips {
		families = append(families, familyOf(ip))
	}
	return families
}

// linksWith returns the indexes of the links that have an address.
func (n *node) linksWith(addr netip.Addr) ([]int, error) {
	addrs, err := netdump.Complete(func() ([]netlink.Addr, error) { return n.nl.AddrList(nil, familyOf(addr)) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var indexes []int
	for _, a := range addrs {
		if a.IP.Equal(addr.AsSlice()) {
			indexes = append(indexes, a.LinkIndex)
		}
	}
	return indexes, nil
}

// uplink returns the link that has one of the node's addresses.
func (n *node) uplink(ip netip.Addr) (netlink.Link, error) {
	indexes, err := n.linksWith(ip)
	if err != nil {
		return nil, err
	}
	if len(indexes) > 0 {
		return n.nl.LinkByIndex(indexes[0])
	}
	return nil, fmt.Errorf("no network interface has the node's address %s; set the node's address to one that this machine has", ip)
}

// pathMTU returns the size of the largest packet that the node sends to other nodes.
func (n *node) pathMTU() (int, error) {
	const ethernet = 1500
	up, err := n.uplink(n.ips[0])
	if err != nil {
		return 0, err
	}
	mtu := up.Attrs().MTU
	if up.Attrs().Name == "lo" {
		mtu = ethernet
	}
	return n.limitMTU(mtu), nil
}

// minLinkMTU returns the smallest MTU at which a link carries all of the node's IP families. It is zero with only IPv4.
func (n *node) minLinkMTU() int {
	if slices.ContainsFunc(n.ips, netip.Addr.Is6) {
		return minMTUIPv6
	}
	return 0
}

func (n *node) limitMTU(mtu int) int { return min(mtu, cmp.Or(n.maxMTU, mtu)) }

func ipnet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func host(a netip.Addr) *net.IPNet { return ipnet(single(a)) }

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// everything returns the destination of a family's default route.
func everything(like netip.Addr) netip.Prefix {
	return netip.PrefixFrom(dualstack.Unspecified(like), 0)
}

// ignore returns nil if err is a missing link or one of the harmless errors, which mean that there was nothing to do.
func ignore(err error, harmless ...error) error {
	for _, target := range harmless {
		if errors.Is(err, target) {
			return nil
		}
	}
	var missing netlink.LinkNotFoundError
	if errors.As(err, &missing) {
		return nil
	}
	return err
}
