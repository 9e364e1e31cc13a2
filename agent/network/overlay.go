package network

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/linux/netdump"
)

const (
	overlayLink = "vx-holt"
	overlayID   = 72

	// The outer IP header, UDP, VXLAN and the inner Ethernet header.
	overheadIPv4 = 50
	overheadIPv6 = 70
	minMTUIPv4   = 576  // RFC 791
	minMTUIPv6   = 1280 // RFC 8200
)

// overlay is the VXLAN device to the peers that plain routes do not reach. It exists only while there are such peers.
// It carries both families between the nodes' primary addresses.
type overlay struct {
	node   *node
	use    Overlay
	stacks []stack
	// neighbors caches the device's permanent entries by family, as setNeighbors left them. It is nil if they are
	// unknown.
	neighbors map[int][]netlink.Neigh
}

// overlayMAC derives a node's MAC address on the overlay from its IP address, so that nodes do not have to exchange it.
func overlayMAC(node netip.Addr) net.HardwareAddr {
	if node.Is6() {
		sum := sha256.Sum256(node.AsSlice())
		return append(net.HardwareAddr{0x06}, sum[:5]...)
	}
	ip := node.As4()
	return net.HardwareAddr{0x02, 0x48, ip[0], ip[1], ip[2], ip[3]}
}

// overlayGateway returns the next hop to a subnet, which serves only to select the peer's MAC address. For IPv6 it is
// link-local, because the kernel rejects any other gateway that is routed through a different link.
func overlayGateway(s remoteSubnet) netip.Addr {
	if s.prefix.Addr().Is4() {
		return s.prefix.Addr()
	}
	gateway := [16]byte{0xfe, 0x80}
	copy(gateway[10:], overlayMAC(s.peer.NodeIPs[0]))
	return netip.AddrFrom16(gateway)
}

func (o *overlay) overhead() int {
	if o.node.ips[0].Is6() {
		return overheadIPv6
	}
	return overheadIPv4
}

// routes configures the device for the subnets, and returns the routes through it. The caller should install these routes
// even if there is an error.
func (o *overlay) routes(subnets []remoteSubnet) ([]netlink.Route, error) {
	if len(subnets) == 0 {
		return nil, nil
	}
	vx, err := o.ensure()
	if err != nil {
		return nil, err
	}
	var wanted []netlink.Route
	for _, s := range subnets {
		wanted = append(wanted, tunnelRoute(vx, s, overlayGateway(s)))
	}
	return wanted, o.setNeighbors(vx, subnets)
}

// headers returns how many bytes of a pod's MTU to reserve for VXLAN. If the overlay's link cannot be looked up, it counts
// as absent.
func (o *overlay) headers() int {
	if o.use == OverlayAlways {
		return o.overhead()
	}
	if _, err := o.node.nl.LinkByName(overlayLink); err == nil {
		return o.overhead()
	}
	return 0
}

// ensure creates the VXLAN device, or recreates it if the node's uplink or address has changed.
func (o *overlay) ensure() (netlink.Link, error) {
	up, err := o.node.uplink(o.node.ips[0])
	if err != nil {
		return nil, err
	}
	link, err := o.node.nl.LinkByName(overlayLink)
	if ignore(err) != nil {
		return nil, fmt.Errorf("look for the overlay: %w", err)
	}
	// If the link is missing, ok is false and the link is created.
	vx, ok := link.(*netlink.Vxlan)
	if !ok || vx.VtepDevIndex != up.Attrs().Index || !vx.SrcAddr.Equal(o.node.ips[0].AsSlice()) {
		if link, err = o.create(up); err != nil {
			return nil, fmt.Errorf("create the overlay: %w", err)
		}
	}
	// Write only what differs, because every write causes a notification and therefore another pass of Run.
	if mtu := o.mtu(up); link.Attrs().MTU != mtu {
		err = o.node.nl.LinkSetMTU(link, mtu)
	}
	if err == nil && link.Attrs().Flags&net.FlagUp == 0 {
		err = o.node.nl.LinkSetUp(link)
	}
	if err == nil {
		err = addressTunnel(o.node, link, o.stacks)
	}
	if err != nil {
		return nil, fmt.Errorf("configure the overlay, which needs UDP port %d: %w", ports.VXLAN, err)
	}
	return link, nil
}

func (o *overlay) mtu(up netlink.Link) int {
	const largest = 65535 // the loopback interface has one more
	return o.node.limitMTU(min(up.Attrs().MTU, largest)) - o.overhead()
}

func (o *overlay) create(up netlink.Link) (netlink.Link, error) {
	if err := o.remove(); err != nil {
		return nil, err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = overlayLink
	attrs.MTU = o.mtu(up)
	attrs.HardwareAddr = overlayMAC(o.node.ips[0])
	if attrs.MTU < o.node.minLinkMTU() {
		return nil, fmt.Errorf("IPv6 over VXLAN needs an MTU of at least %d; raise --mtu or the MTU of %s", minMTUIPv6+o.overhead(), up.Attrs().Name)
	}
	vx := &netlink.Vxlan{
		LinkAttrs: attrs, VxlanId: overlayID, VtepDevIndex: up.Attrs().Index,
		SrcAddr: o.node.ips[0].AsSlice(), Port: ports.VXLAN,
	}
	if err := o.node.nl.LinkAdd(vx); err != nil {
		return nil, err
	}
	return o.node.nl.LinkByName(overlayLink)
}

func (o *overlay) remove() error {
	o.neighbors = nil
	return removeLink(o.node, overlayLink)
}

// setNeighbors tells the overlay where each peer is. Neighbor entries map a gateway to a MAC address, and forwarding
// entries (AF_BRIDGE) map that MAC address to the peer's node address. A failure does not stop the other entries, and all
// errors are returned together. If the existing entries cannot be listed, the wanted ones are still written.
func (o *overlay) setNeighbors(vx netlink.Link, subnets []remoteSubnet) error {
	index := vx.Attrs().Index
	key := func(n netlink.Neigh) string { return string(n.IP.To16()) + string(n.HardwareAddr) }
	var errs []error
	before := o.neighbors
	o.neighbors = map[int][]netlink.Neigh{}
	for _, family := range append(o.node.families(), unix.AF_BRIDGE) {
		missing := make(map[string]netlink.Neigh, len(subnets))
		for _, s := range subnets {
			n := netlink.Neigh{LinkIndex: index, Family: family, State: netlink.NUD_PERMANENT,
				IP: overlayGateway(s).AsSlice(), HardwareAddr: overlayMAC(s.peer.NodeIPs[0])}
			if family == unix.AF_BRIDGE {
				n.Flags = netlink.NTF_SELF
				n.IP = s.peer.NodeIPs[0].AsSlice()
			} else if family != familyOf(s.nodeIP) {
				continue
			}
			missing[key(n)] = n
		}
		o.neighbors[family] = slices.Collect(maps.Values(missing))

		have, known := before[family]
		if !known {
			var err error
			have, err = netdump.Complete(func() ([]netlink.Neigh, error) { return o.node.nl.NeighList(index, family) })
			errs = append(errs, err)
		}
		for _, h := range have {
			if h.State&netlink.NUD_PERMANENT == 0 {
				continue
			}
			if _, wanted := missing[key(h)]; !wanted {
				errs = append(errs, ignore(o.node.nl.NeighDel(&h), unix.ENOENT))
			}
			delete(missing, key(h))
		}
		for _, n := range missing {
			errs = append(errs, o.node.nl.NeighSet(&n))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("set the overlay's neighbors: %w", err)
	}
	return nil
}
