package dualstack

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
)

// PrivateRanges has the ranges that the internet does not route. Besides those of RFC 1918 and RFC 4193, they are the shared
// range of carrier-grade NAT, which Tailscale uses too, and the range for benchmarks. It must not be changed.
var PrivateRanges = ValidPrefixes("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7", "100.64.0.0/10", "198.18.0.0/15")

// Intersect returns the parts of the ranges that lie in the other ranges too.
func (ps Prefixes) Intersect(other Prefixes) (common Prefixes) {
	for _, a := range ps {
		for _, b := range other {
			switch {
			case !a.Overlaps(b):
			case a.Bits() > b.Bits():
				common = append(common, a)
			default:
				common = append(common, b)
			}
		}
	}
	return common
}

// IsPublic reports whether an address belongs to the internet. The ranges for documentation count as public.
func IsPublic(a netip.Addr) bool {
	a = a.Unmap()
	return a.IsGlobalUnicast() && !PrivateRanges.Contains(a.WithZone(""))
}

// ExternalAddrs returns a Node's first external address of each family. The node reports these itself, and nothing verifies them.
func ExternalAddrs(n *corev1.Node) Addrs { return addrsOfType(n, corev1.NodeExternalIP) }
