package nodenet

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodesupport"
	"github.com/holt-project/holt/internal/dualstack"
)

// ObeysSetting reports whether the cluster's Encryption applies to a node, which may be nil. It does not apply to a virtual node,
// or to an outside node, whose traffic is always encrypted.
func ObeysSetting(n *corev1.Node) bool {
	return n != nil && nodesupport.HasAgent(n) && !IsOutside(n) && len(dualstack.NodeAddrs(n)) > 0
}

// CoversNodes reports whether the setting encrypts the traffic between two nodes. Either may be nil.
func (e Encryption) CoversNodes(a, b *corev1.Node) bool {
	return ObeysSetting(a) && ObeysSetting(b) && e.Covers(dualstack.NodeAddrs(a)[0], dualstack.NodeAddrs(b)[0])
}

// AlwaysEncrypt reports whether all these nodes run with --wireguard. They then encrypt their pod traffic and their replicated
// volumes, whatever the setting is.
func AlwaysEncrypt(nodes ...*corev1.Node) bool {
	return !slices.ContainsFunc(nodes, func(n *corev1.Node) bool { return n.Annotations[ForcedAnnotation] == "" })
}

// ExposedNode returns the name of a node that uses a public address for pod traffic which only the setting can encrypt, or "" if
// there is no such traffic. All the nodes must obey the setting.
func ExposedNode(nodes []*corev1.Node) string {
	if len(nodes) < 2 || AlwaysEncrypt(nodes...) {
		return ""
	}
	for _, n := range nodes {
		if dualstack.IsPublic(dualstack.NodeAddrs(n)[0]) {
			return n.Name
		}
	}
	return ""
}

// WithoutKernelWireGuard returns the name of the first node that has not reported WireGuard in its kernel, or "".
func WithoutKernelWireGuard(nodes ...*corev1.Node) string {
	for _, n := range nodes {
		if nodesupport.Lacks(n, KernelAnnotation) {
			return n.Name
		}
	}
	return ""
}

// LeaksVolume reports whether a volume that is replicated between two nodes would cross a public network unencrypted, although the
// setting covers them. Holt places no such pair of copies. Either node may be nil.
func (e Encryption) LeaksVolume(a, b *corev1.Node) bool {
	return e.CoversNodes(a, b) && WithoutKernelWireGuard(a, b) != "" && ExposedNode([]*corev1.Node{a, b}) != ""
}
