package dualstack

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
)

// notRouted has the ranges that the internet does not route, besides those that netip calls private. They are the shared range of
// carrier-grade NAT, which Tailscale uses too, and the range for benchmarks.
var notRouted = ValidPrefixes("100.64.0.0/10", "198.18.0.0/15")

// IsPublic reports whether an address belongs to the internet. The ranges for documentation count as public.
func IsPublic(a netip.Addr) bool {
	a = a.Unmap()
	return a.IsGlobalUnicast() && !a.IsPrivate() && !notRouted.Contains(a)
}

// ExternalAddrs returns a Node's first external address of each family. The node reports these itself, and nothing verifies them.
func ExternalAddrs(n *corev1.Node) Addrs { return addrsOfType(n, corev1.NodeExternalIP) }
