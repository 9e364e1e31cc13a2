package nodeipam

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
)

// The lengths of a node's prefixes are Kubernetes' defaults.
const bitsIPv4, bitsIPv6 = 24, 64

// pool yields the free subnets of one range in ascending order.
type pool struct {
	cluster netip.Prefix
	bits    int
	next    netip.Addr
	taken   map[netip.Prefix]bool
	larger  []netip.Prefix // subnets that users chose
}

func newPool(v fsm.View, cluster netip.Prefix) *pool {
	p := &pool{cluster: cluster, bits: bitsIPv4, next: cluster.Masked().Addr(), taken: map[netip.Prefix]bool{}}
	if cluster.Addr().Is6() {
		p.bits = bitsIPv6
	}
	for o := range v.List(resource, "") {
		if subnet := dualstack.PodSubnets(o.Value.(*corev1.Node)).For(cluster.Addr()); subnet.Bits() >= p.bits {
			p.taken[netip.PrefixFrom(subnet.Addr(), p.bits).Masked()] = true
		} else if subnet.IsValid() {
			p.larger = append(p.larger, subnet)
		}
	}
	return p
}

func (p *pool) take() (netip.Prefix, bool) {
	for p.cluster.Bits() <= p.bits && p.cluster.Contains(p.next) {
		subnet := netip.PrefixFrom(p.next, p.bits)
		if i := slices.IndexFunc(p.larger, subnet.Overlaps); i >= 0 {
			p.next = dualstack.Last(p.larger[i]).Next() // in one step: it may hold billions of subnets
			continue
		}
		p.next = dualstack.Last(subnet).Next()
		if !p.taken[subnet] {
			return subnet, true
		}
	}
	return netip.Prefix{}, false
}
