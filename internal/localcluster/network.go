package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/netdump"
)

const (
	// uplink is the name of the host's end of its cable, which is a veth pair.
	uplink = "eth0"
	// claimPrefix is the start of the alias of a cluster's bridge. The rest is the cluster's directory.
	claimPrefix = "holt sandbox "
)

// Bridge port states, from the kernel's if_bridge.h. A disabled port silently drops every packet in both directions,
// including ARP. Neither end sees its link go down or gets an error, just as when a cable is cut beyond a switch. The other
// states do not persist on a bridge without STP.
const (
	portDisabled   = 0
	portForwarding = 3
)

const bridgePattern = "holtbr%d"

func bridgeName(index int) string { return fmt.Sprintf(bridgePattern, index) }

// lan is the network between a cluster's hosts, and from them to the machine.
type lan struct {
	cluster string
	dir     string // the local cluster's directory, which the bridge's alias claims
	bridge  string
	subnet  netip.Prefix
	gateway netip.Addr // the machine's address in it
	ipv6    bool       // it has an IPv6 subnet too, which the machine does not route
	offline bool       // the machine forwards nothing from it
}

// claimedElsewhere looks for the bridge of a cluster with the same name in another directory. It returns that directory, or
// "".
func claimedElsewhere(dir string) (string, error) {
	links, err := netdump.Links()
	if err != nil {
		return "", fmt.Errorf("listing links: %w", err)
	}
	for _, l := range links {
		claim, ok := strings.CutPrefix(l.Attrs().Alias, claimPrefix)
		if ok && claim != dir && filepath.Base(claim) == filepath.Base(dir) {
			return claim, nil
		}
	}
	return "", nil
}

// makeBridge creates the virtual switch, and gives it the machine's address in the cluster's subnet. If it fails, the caller
// must call removeBridge.
func (l lan) makeBridge() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = l.bridge
	// Without a fixed MAC address, a bridge uses the lowest one among its ports, which changes as hosts come and go.
	attrs.HardwareAddr = hardwareAddr(l.gateway)
	bridge := &netlink.Bridge{LinkAttrs: attrs}
	if err := netlink.LinkAdd(bridge); err != nil {
		return fmt.Errorf("creating the bridge %s: %w", l.bridge, err)
	}
	if err := netlink.LinkSetAlias(bridge, claimPrefix+l.dir); err != nil {
		return fmt.Errorf("marking the bridge %s: %w", l.bridge, err)
	}
	if err := netlink.AddrAdd(bridge, ipv4(l.gateway, l.subnet.Bits())); err != nil {
		return fmt.Errorf("giving %s its address: %w", l.bridge, err)
	}
	if err := netlink.LinkSetUp(bridge); err != nil {
		return fmt.Errorf("bringing up %s: %w", l.bridge, err)
	}
	if l.ipv6 {
		return addIPv6(netlink.AddrAdd, bridge, l.gateway)
	}
	return nil
}

// removeBridge removes the cluster's bridge, unless another cluster has claimed a bridge of that name. A bridge without an
// alias does belong to this cluster: Up was killed after creating it and before setting the alias.
func (l lan) removeBridge() error {
	link, err := netlink.LinkByName(l.bridge)
	if isNoLink(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("finding the bridge %s: %w", l.bridge, err)
	}
	if alias := link.Attrs().Alias; alias != "" && alias != claimPrefix+l.dir {
		return nil
	}
	if err := netlink.LinkDel(link); err != nil && !isNoLink(err) {
		return fmt.Errorf("removing the bridge %s: %w", l.bridge, err)
	}
	return nil
}

// connect creates a host's network namespace, its cable to the bridge, its address and its route, unless they already
// exist. If it fails, what it has created stays, for the next call to reuse or for disconnect to remove.
func (l lan) connect(h hostRecord) error {
	if err := makeNetNS(h.NetNS); err != nil {
		return fmt.Errorf("creating the network namespace %s: %w", h.NetNS, err)
	}
	err := inNetNS(h.NetNS, func(ns netns.NsHandle, inside *netlink.Handle) error {
		if err := l.plugIn(h, ns, inside); err != nil {
			return err
		}
		if err := l.configureUplink(h, inside); err != nil {
			return err
		}
		if l.offline {
			return blockResolvers(inside)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("connecting %s: %w", h.Name, err)
	}
	return nil
}

func (l lan) plugIn(h hostRecord, ns netns.NsHandle, inside *netlink.Handle) error {
	bridge, err := netlink.LinkByName(l.bridge)
	if err != nil {
		return fmt.Errorf("finding the bridge %s: %w", l.bridge, err)
	}
	if _, err := inside.LinkByName(uplink); isNoLink(err) {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = h.Link
		cable := &netlink.Veth{
			LinkAttrs:     attrs,
			PeerName:      uplink,
			PeerNamespace: netlink.NsFd(ns),
			// The MAC address is derived from the IP address, so ARP caches stay valid when a host is killed and restarted.
			PeerHardwareAddr: hardwareAddr(h.Address),
		}
		if err := netlink.LinkAdd(cable); err != nil {
			return fmt.Errorf("creating the link %s: %w", h.Link, err)
		}
	} else if err != nil {
		return fmt.Errorf("finding the link %s: %w", uplink, err)
	}
	outside, err := netlink.LinkByName(h.Link)
	if err != nil {
		return fmt.Errorf("finding the link %s: %w", h.Link, err)
	}
	if err := netlink.LinkSetMaster(outside, bridge); err != nil {
		return fmt.Errorf("plugging %s into %s: %w", h.Link, l.bridge, err)
	}
	if err := netlink.LinkSetUp(outside); err != nil {
		return fmt.Errorf("bringing up %s: %w", h.Link, err)
	}
	return nil
}

func (l lan) configureUplink(h hostRecord, inside *netlink.Handle) error {
	for _, name := range []string{"lo", uplink} {
		link, err := inside.LinkByName(name)
		if err != nil {
			return fmt.Errorf("finding the link %s: %w", name, err)
		}
		if err := inside.LinkSetUp(link); err != nil {
			return fmt.Errorf("bringing up %s: %w", name, err)
		}
		if name != uplink {
			continue
		}
		if err := inside.AddrReplace(link, ipv4(toIPv4(h.Address), l.subnet.Bits())); err != nil {
			return fmt.Errorf("setting the address: %w", err)
		}
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Gw: l.gateway.AsSlice()}
		if err := inside.RouteReplace(route); err != nil {
			return fmt.Errorf("setting the default route: %w", err)
		}
		if l.ipv6 {
			if err := addIPv6(inside.AddrReplace, link, h.Address); err != nil {
				return err
			}
			route.Gw = toIPv6(l.gateway).AsSlice()
			if err := inside.RouteReplace(route); err != nil {
				return fmt.Errorf("setting the default IPv6 route: %w", err)
			}
		}
	}
	return nil
}

// disconnect removes the host's network namespace and everything in it. It deletes the cable explicitly first, because the
// kernel destroys namespaces asynchronously, and a new cable of the same name would collide with the old one.
func (l lan) disconnect(h hostRecord) error {
	err := inNetNS(h.NetNS, func(_ netns.NsHandle, inside *netlink.Handle) error {
		link, err := inside.LinkByName(uplink)
		if isNoLink(err) {
			return nil
		}
		if err != nil {
			return err
		}
		return inside.LinkDel(link)
	})
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("disconnecting %s: %w", h.Name, err)
	}
	return removeNetNS(h.NetNS)
}

// setCut makes the bridge drop or forward all of a host's packets. It does nothing if the cable is missing, or if a killed
// Up or Start never plugged it in, because such a host is cut off anyway.
func setCut(cable string, cut bool) error {
	link, err := netlink.LinkByName(cable)
	if isNoLink(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("finding the link %s: %w", cable, err)
	}
	if link.Attrs().MasterIndex == 0 {
		return nil
	}
	state := byte(portForwarding)
	if cut {
		state = portDisabled
	}
	req := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	msg := nl.NewIfInfomsg(unix.AF_BRIDGE)
	msg.Index = int32(link.Attrs().Index)
	req.AddData(msg)
	port := nl.NewRtAttr(unix.IFLA_PROTINFO|unix.NLA_F_NESTED, nil)
	port.AddRtAttr(nl.IFLA_BRPORT_STATE, []byte{state})
	req.AddData(port)
	// A link that is down does not pass packets anyway.
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil && !errors.Is(err, unix.ENETDOWN) {
		return fmt.Errorf("setting the state of bridge port %s: %w", cable, err)
	}
	return nil
}

// awaitLink waits until a host's cable carries packets. The kernel takes a moment to notice that both ends are up, and then
// enables the bridge port even if it has been disabled in the meantime.
func awaitLink(ctx context.Context, cable string) error {
	err := poll(ctx, func() (bool, error) {
		link, err := netlink.LinkByName(cable)
		return err == nil && link.Attrs().OperState == netlink.OperUp, err
	})
	if err != nil {
		return fmt.Errorf("waiting for the link %s: %w", cable, err)
	}
	return nil
}

func isNoLink(err error) bool {
	var notFound netlink.LinkNotFoundError
	return errors.As(err, &notFound) || errors.Is(err, unix.ENODEV)
}

// hardwareAddr is a locally administered unicast address.
func hardwareAddr(a netip.Addr) net.HardwareAddr {
	b := toIPv4(a).As4()
	return net.HardwareAddr{0x02, 0x68, b[0], b[1], b[2], b[3]}
}

func ipv4(a netip.Addr, bits int) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(bits, 32)}}
}
