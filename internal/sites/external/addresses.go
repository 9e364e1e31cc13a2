package external

import (
	"net/netip"

	"github.com/holt-project/holt/internal/dualstack"
)

var (
	// privateRanges are routed only within a LAN or a provider's network, as is all of IPv6 outside globalIPv6.
	privateRanges = dualstack.ValidPrefixes("0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.0.0.0/24",
		"192.168.0.0/16", "198.18.0.0/15", "240.0.0.0/4", "2001::/32", "2001:2::/48")
	globalIPv6 = netip.MustParsePrefix("2000::/3")

	nat64     = netip.MustParsePrefix("64:ff9b::/96")
	sixToFour = netip.MustParsePrefix("2002::/16")
	// translated are the other ranges that may end with an IPv4 address: local NAT64, SIIT and IPv4-compatible addresses.
	translated = dualstack.ValidPrefixes("64:ff9b:1::/48", "::ffff:0:0:0/96", "::/96")
)

// Embedded returns the IPv4 address to which a gateway may translate an IPv6 address, or else the address itself.
func Embedded(addr netip.Addr) netip.Addr {
	switch bytes := addr.As16(); {
	case sixToFour.Contains(addr):
		return netip.AddrFrom4([4]byte(bytes[2:6]))
	case nat64.Contains(addr), translated.Contains(addr):
		return netip.AddrFrom4([4]byte(bytes[12:]))
	}
	return addr
}

// Private reports whether an unmapped address lies in a range that the internet does not route.
func Private(addr netip.Addr) bool {
	if nat64.Contains(addr) || sixToFour.Contains(addr) {
		addr = Embedded(addr)
	}
	return privateRanges.Contains(addr) || addr.Is6() && !globalIPv6.Contains(addr)
}

// Listed reports whether the ranges contain the address, or the IPv4 address that is embedded in it.
func Listed(ranges dualstack.Prefixes, addr netip.Addr) bool {
	return ranges.Contains(addr) || ranges.Contains(Embedded(addr))
}
