package nodeipam

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
)

// pool yields the free subnets of one family's ranges, each range in ascending order.
type pool struct {
	ranges dualstack.Prefixes // the ranges that are left; the first one contains next
	bits   int
	next   netip.Addr
	family corev1.IPFamily
	taken  map[netip.Prefix]bool
	larger []netip.Prefix // subnets that users assigned, larger than the usual size
}

func newPool(v fsm.View, ranges dualstack.Prefixes) *pool {
	firstAddr := ranges[0].Masked().Addr()
	p := &pool{ranges: ranges, bits: podranges.SubnetBits(firstAddr), next: firstAddr, family: dualstack.Family(firstAddr), taken: map[netip.Prefix]bool{}}
	for o := range v.List(resource, "") {
		if subnet := dualstack.PodSubnets(o.Value.(*corev1.Node)).For(firstAddr); subnet.Bits() >= p.bits {
			p.taken[netip.PrefixFrom(subnet.Addr(), p.bits).Masked()] = true
		} else if subnet.IsValid() {
			p.larger = append(p.larger, subnet)
		}
	}
	return p
}

func (p *pool) take() (netip.Prefix, bool) {
	for len(p.ranges) > 0 {
		subnet := netip.PrefixFrom(p.next, p.bits)
		if !p.ranges[:1].Covers(subnet) {
			p.ranges = p.ranges[1:]
			if len(p.ranges) > 0 {
				p.next = p.ranges[0].Addr()
			}
			continue
		}
		if i := slices.IndexFunc(p.larger, subnet.Overlaps); i >= 0 {
			p.next = dualstack.Last(p.larger[i]).Next() // skip it in one step, because it may hold billions of subnets
			continue
		}
		p.next = dualstack.Last(subnet).Next()
		if !p.taken[subnet] {
			return subnet, true
		}
	}
	return netip.Prefix{}, false
}

// takeEach takes one subnet of each pool. After a failure, each further call fails with the same error.
func takeEach(pools []*pool) (subnets []string, err error) {
	if i := slices.IndexFunc(pools, func(p *pool) bool { return len(p.ranges) == 0 }); i >= 0 {
		pools = pools[i:]
	}
	for _, p := range pools {
		subnet, ok := p.take()
		if !ok {
			return nil, fmt.Errorf("all %s subnets are in use", p.family)
		}
		subnets = append(subnets, subnet.String())
	}
	return subnets, nil
}
