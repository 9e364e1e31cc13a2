package announcer

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/dualstack"
)

// candidates describes the nodes that may hold an address.
type candidates struct {
	address netip.Addr
	// backends has the nodes with a ready endpoint, and "" for an endpoint outside the cluster.
	backends map[string]bool
	// others selects the eligible nodes without a backend.
	others labels.Selector
}

// candidatesOf returns the nodes that any of the Services would choose. Each node relays for all of them.
func candidatesOf(address netip.Addr, services ...servicefeed.Entry) candidates {
	c := candidates{address, map[string]bool{}, labels.Nothing()}
	for _, entry := range services {
		c.add(entry)
	}
	return c
}

func (c *candidates) add(entry servicefeed.Entry) {
	if text, ok := entry.Service.Annotations[loadbalancer.NodesAnnotation]; ok {
		// An invalid selector is ignored, and adds no candidates.
		if selector, err := labels.Parse(text); err == nil {
			c.others = selector
		}
		return
	}
	for _, slice := range entry.Slices {
		sameFamily := string(slice.AddressType) == string(dualstack.Family(c.address))
		for _, e := range slice.Endpoints {
			if sameFamily && ptr.Deref(e.Conditions.Ready, true) {
				c.backends[ptr.Deref(e.NodeName, "")] = true
				if entry.Service.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal {
					c.others = labels.Everything()
				}
			}
		}
	}
}

// include reports whether the node may hold the address.
func (c candidates) include(node *corev1.Node) bool {
	return node != nil && loadbalancer.Usable(node) && (c.backends[node.Name] || c.others.Matches(labels.Set(node.Labels)))
}

// rank returns how many candidates are ahead of a node. Nodes with a backend get a head start over all others. Within
// each group a hash decides the order, so that addresses spread over the nodes.
func (c candidates) rank(name string, nodes []*corev1.Node) (rank int) {
	own := c.order(name)
	for _, node := range nodes {
		if c.include(node) && c.order(node.Name) < own {
			rank++
		}
	}
	if len(c.backends) > 0 && !c.backends[name] {
		return max(rank, maxDelay)
	}
	return rank
}

// front returns the candidates in the front ranks.
func (c candidates) front(nodes []*corev1.Node) []*corev1.Node {
	order := map[*corev1.Node]uint64{}
	for _, node := range nodes {
		if c.include(node) {
			order[node] = c.order(node.Name)
		}
	}
	ranked := slices.SortedFunc(maps.Keys(order), func(a, b *corev1.Node) int { return cmp.Compare(order[a], order[b]) })
	return ranked[:min(len(ranked), frontRanks)]
}

// order returns a node's sort key for this address. Lower keys rank first.
func (c candidates) order(node string) uint64 {
	sum := sha256.Sum256(append(c.address.AsSlice(), node...))
	order := uint64(binary.BigEndian.Uint32(sum[:]))
	if !c.backends[node] {
		order += 1 << 32
	}
	return order
}
