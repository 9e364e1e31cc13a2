package localcluster

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// IPFamily selects the addresses of nodes, pods and Services. The empty value means IPv4. Regardless of the family, every
// host has an IPv4 address for reaching registries and name servers.
type IPFamily string

// The families of a cluster. IPv4 is the primary family of DualStack.
const (
	IPv4      IPFamily = "ipv4"
	IPv6      IPFamily = "ipv6"
	DualStack IPFamily = "dual"
)

func (f IPFamily) validate() error {
	if f != "" && f != IPv4 && !f.hasIPv6() {
		return fmt.Errorf("the IP family must be ipv4, ipv6 or dual, not %q", f)
	}
	return nil
}

func (f IPFamily) hasIPv6() bool { return f == IPv6 || f == DualStack }

// flag returns the value of a flag that takes one value for each family.
func (f IPFamily) flag(ipv4, ipv6 string) string {
	switch f {
	case IPv6:
		return ipv6
	case DualStack:
		return ipv4 + "," + ipv6
	}
	return ipv4
}

// primary returns the address under which the cluster knows the host with this IPv4 address.
func (f IPFamily) primary(a netip.Addr) netip.Addr {
	if f == IPv6 {
		return toIPv6(a)
	}
	return a
}

// toIPv6 maps 10.87.3.101 to fd68:a57:3::65, so a free /24 means a free /64.
func toIPv6(a netip.Addr) netip.Addr {
	b := toIPv4(a).As4()
	return netip.AddrFrom16([16]byte{0xfd, 0x68, b[0], b[1], 0, b[2], 15: b[3]})
}

// toIPv4 reverses toIPv6, and returns an IPv4 address unchanged.
func toIPv4(a netip.Addr) netip.Addr {
	b := a.As16()
	if a.Is6() {
		return netip.AddrFrom4([4]byte{b[2], b[3], b[5], b[15]})
	}
	return a
}

// addIPv6 gives a link a host's global and link-local IPv6 addresses, skipping duplicate address detection. Forwarding
// needs a link-local address, and the one that the kernel assigns would have to wait for that detection.
func addIPv6(add func(netlink.Link, *netlink.Addr) error, link netlink.Link, host netip.Addr) error {
	global := toIPv6(host).AsSlice()
	for _, ip := range []net.IP{global, {0xfe, 0x80, 15: global[15]}} {
		err := add(link, &netlink.Addr{IPNet: &net.IPNet{IP: ip, Mask: net.CIDRMask(64, 128)}, Flags: unix.IFA_F_NODAD})
		if errors.Is(err, unix.EACCES) || errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("IPv6 is disabled on this machine: set net.ipv6.conf.default.disable_ipv6=0, or use --ip-family ipv4: %w", err)
		}
		if err != nil {
			return fmt.Errorf("configuring %s with the address %s: %w", link.Attrs().Name, ip, err)
		}
	}
	return nil
}
