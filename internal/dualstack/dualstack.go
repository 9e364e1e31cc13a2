package dualstack

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Addrs are the addresses of a node or a pod.
type Addrs []netip.Addr

// For returns the first address of like's family, or the zero address.
func (as Addrs) For(like netip.Addr) netip.Addr {
	for _, a := range as {
		if a.BitLen() == like.BitLen() {
			return a
		}
	}
	return netip.Addr{}
}

// Strings returns the addresses as the API writes them.
func (as Addrs) Strings() []string { return texts(as) }

// String returns the addresses as a flag takes them.
func (as Addrs) String() string { return strings.Join(as.Strings(), ",") }

// Prefixes are ranges of pods or of Services.
type Prefixes []netip.Prefix

// Pair returns primary, and secondary if that is set.
func Pair(primary, secondary netip.Prefix) Prefixes {
	if !secondary.IsValid() {
		return Prefixes{primary}
	}
	return Prefixes{primary, secondary}
}

// For returns the first range of like's family, or the zero prefix.
func (ps Prefixes) For(like netip.Addr) netip.Prefix {
	for _, p := range ps {
		if p.Addr().BitLen() == like.BitLen() {
			return p
		}
	}
	return netip.Prefix{}
}

// Contains reports whether one of the ranges has the address.
func (ps Prefixes) Contains(a netip.Addr) bool {
	return slices.ContainsFunc(ps, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Covers reports whether one of the ranges has all addresses of a valid subnet.
func (ps Prefixes) Covers(subnet netip.Prefix) bool {
	return slices.ContainsFunc(ps, func(p netip.Prefix) bool { return p.Bits() <= subnet.Bits() && p.Contains(subnet.Addr()) })
}

// AllFor returns the ranges of like's family.
func (ps Prefixes) AllFor(like netip.Addr) Prefixes {
	return slices.DeleteFunc(slices.Clone(ps), func(p netip.Prefix) bool { return p.Addr().BitLen() != like.BitLen() })
}

// Strings returns the ranges as the API writes them.
func (ps Prefixes) Strings() []string { return texts(ps) }

// String returns the ranges as a flag takes them.
func (ps Prefixes) String() string { return strings.Join(ps.Strings(), ",") }

func texts[T fmt.Stringer](values []T) []string {
	var out []string
	for _, v := range values {
		out = append(out, v.String())
	}
	return out
}

// Family returns the family of an address.
func Family(a netip.Addr) corev1.IPFamily {
	if a.Is6() {
		return corev1.IPv6Protocol
	}
	return corev1.IPv4Protocol
}

// Unspecified returns 0.0.0.0 or ::, in like's family.
func Unspecified(like netip.Addr) netip.Addr {
	if like.Is6() {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}

// Last returns the highest address of a valid range.
func Last(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i := range b {
		b[i] |= 0xff >> max(0, p.Bits()-8*i)
	}
	last, _ := netip.AddrFromSlice(b)
	return last
}

// IsHost reports whether an address names one machine, and does so without the name of a link.
func IsHost(a netip.Addr) bool {
	if a.Is6() && (a.Is4In6() || a.Zone() != "" || a.IsLinkLocalUnicast()) {
		return false
	}
	return a.IsValid() && !a.IsUnspecified() && !a.IsMulticast()
}

// NodeAddrs returns a Node's first internal address of each family.
func NodeAddrs(n *corev1.Node) Addrs { return addrsOfType(n, corev1.NodeInternalIP) }

func addrsOfType(n *corev1.Node, kind corev1.NodeAddressType) Addrs {
	var addrs Addrs
	for _, entry := range n.Status.Addresses {
		if entry.Type != kind {
			continue
		}
		// A malformed address is skipped.
		if a, err := netip.ParseAddr(entry.Address); err == nil && !addrs.For(a).IsValid() {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// PodHas reports whether a pod has the address, in either family.
func PodHas(pod *corev1.Pod, address string) bool {
	return pod.Status.PodIP == address || slices.Contains(pod.Status.PodIPs, corev1.PodIP{IP: address})
}

// PodSubnets returns a Node's pod subnets. The result is empty until they are assigned.
func PodSubnets(n *corev1.Node) Prefixes {
	if len(n.Spec.PodCIDRs) == 0 {
		return ValidPrefixes(n.Spec.PodCIDR)
	}
	return ValidPrefixes(n.Spec.PodCIDRs...)
}

// ValidPrefixes parses the ranges of an API object, and skips malformed ones.
func ValidPrefixes(cidrs ...string) Prefixes {
	var ps Prefixes
	for _, text := range cidrs {
		if p, err := netip.ParsePrefix(text); err == nil {
			ps = append(ps, p)
		}
	}
	return ps
}
