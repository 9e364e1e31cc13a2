package nodenet

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

const (
	// OutsideAnnotation marks the Node of an outside node.
	OutsideAnnotation = "holt.dev/outside"
	// MTUAnnotation of a Node has the size of the largest packet that the node sends to other nodes.
	MTUAnnotation = "holt.dev/mtu"
	// SilentRelaysAnnotation of a Node lists the possible relays that do not answer it, separated by commas.
	SilentRelaysAnnotation = "holt.dev/silent-relays"
	// NetworksAnnotation of a Node lists the networks that the machine is attached to, separated by commas. It is NoNetworks if
	// the machine has only routed addresses.
	NetworksAnnotation = "holt.dev/networks"
	NoNetworks         = "none"
	// ServersAnnotation of the API's EndpointSlice has the servers' external addresses, as CLUSTER=EXTERNAL pairs with commas between them.
	ServersAnnotation = "holt.dev/external-addresses"
)

// IsOutside reports whether a node is an outside node.
func IsOutside(n *corev1.Node) bool { return n.Annotations[OutsideAnnotation] != "" }

// PublishedAddrs returns the addresses at which clients reach a node, at most one of each family. An external address takes the
// place of the cluster address. The private address of an outside node is left out, because it leads nowhere from anywhere else.
func PublishedAddrs(n *corev1.Node) dualstack.Addrs {
	addrs := dualstack.ExternalAddrs(n)
	for _, a := range dualstack.NodeAddrs(n) {
		isHidden := IsOutside(n) && !dualstack.IsPublic(a)
		if !isHidden && !addrs.For(a).IsValid() {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// TunnelAddrs returns the addresses that a node has inside the pod network, which are the first ones of its pod subnets.
func TunnelAddrs(n *corev1.Node) (addrs dualstack.Addrs) {
	for _, subnet := range dualstack.PodSubnets(n) {
		addrs = append(addrs, subnet.Addr())
	}
	return addrs
}

// MayAnnounce reports whether a node may be on the same network as an address. It is true for a node that reports no networks.
func MayAnnounce(n *corev1.Node, address netip.Addr) bool {
	list := n.Annotations[NetworksAnnotation]
	return list == "" || dualstack.ValidPrefixes(strings.Split(list, ",")...).Contains(address)
}

// ExternalServers maps the cluster addresses of servers to their external addresses.
type ExternalServers map[netip.Addr]netip.Addr

// String returns the value of ServersAnnotation.
func (e ExternalServers) String() string {
	var pairs []string
	for _, cluster := range slices.SortedFunc(maps.Keys(e), netip.Addr.Compare) {
		pairs = append(pairs, cluster.String()+"="+e[cluster].String())
	}
	return strings.Join(pairs, ",")
}

// ExternalServersOf reads ServersAnnotation, and skips malformed pairs. Only the API's own slice can have any.
func ExternalServersOf(s *discoveryv1.EndpointSlice) ExternalServers {
	if s == nil || s.Namespace != metav1.NamespaceDefault || s.Name != "kubernetes" {
		return nil
	}
	servers := ExternalServers{}
	for pair := range strings.SplitSeq(s.Annotations[ServersAnnotation], ",") {
		left, right, _ := strings.Cut(pair, "=")
		cluster, clusterErr := netip.ParseAddr(left)
		external, externalErr := netip.ParseAddr(right)
		if clusterErr == nil && externalErr == nil {
			servers[cluster] = external
		}
	}
	return servers
}

// Replace returns the external address of the server at host, or else host itself.
func (e ExternalServers) Replace(host string) string {
	cluster, _ := netip.ParseAddr(host) // a DNS name yields the zero address, which is no key
	if external, ok := e[cluster]; ok {
		return external.String()
	}
	return host
}

// SeenFromOutside returns a slice as an outside node needs it. Only the API's slice differs, which gets the external addresses.
func SeenFromOutside(s *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	servers := ExternalServersOf(s)
	if len(servers) == 0 {
		return s
	}
	s = s.DeepCopy()
	for _, endpoint := range s.Endpoints {
		for i, address := range endpoint.Addresses {
			endpoint.Addresses[i] = servers.Replace(address)
		}
	}
	return s
}
