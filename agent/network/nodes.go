package network

import (
	"cmp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/podrules"
)

// PeersOf returns the registered Nodes as peers for SetPeers, sorted by name.
func PeersOf(nodes []*corev1.Node) []Peer {
	var peers []Peer
	for _, n := range nodes {
		ips := dualstack.NodeAddrs(n)
		subnets := dualstack.PodSubnets(n)
		if len(ips) > 0 && len(subnets) > 0 {
			mtu, _ := strconv.Atoi(n.Annotations[nodenet.MTUAnnotation]) // zero for a node that reports none
			peers = append(peers, Peer{
				Node:         n.Name,
				NodeIPs:      ips,
				PodCIDRs:     subnets,
				Overlay:      Overlay(n.Annotations[OverlayAnnotation]),
				WireGuard:    n.Annotations[wireguard.Annotation],
				Offer:        n.Annotations[nodenet.OfferAnnotation],
				ExternalIP:   dualstack.ExternalAddrs(n).For(ips[0]),
				Outside:      nodenet.IsOutside(n),
				MTU:          mtu,
				HasServer:    metav1.HasLabel(n.ObjectMeta, "node-role.kubernetes.io/control-plane"),
				SilentRelays: n.Annotations[nodenet.SilentRelaysAnnotation],
				IsDown:       !podrules.NodeReady(n),
			})
		}
	}
	slices.SortFunc(peers, func(x, y Peer) int { return cmp.Compare(x.Node, y.Node) })
	return peers
}
