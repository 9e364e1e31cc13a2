package networkpolicy

import (
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// addrRange includes both ends, which are of one family.
type addrRange struct{ first, last netip.Addr }

func (r addrRange) String() string { return r.first.String() + "-" + r.last.String() }

// ranges is sorted. Its elements neither overlap nor touch, as an interval set of nftables requires.
type ranges []addrRange

func rangeOf(p netip.Prefix) addrRange { return addrRange{p.Masked().Addr(), dualstack.Last(p)} }

// rangesOf returns a block without its exceptions. An invalid block is empty.
func rangesOf(block *networkingv1.IPBlock) ranges {
	p, err := netip.ParsePrefix(block.CIDR)
	if err != nil {
		return nil
	}
	rest := rangeOf(p)
	holes := make([]addrRange, len(block.Except))
	for i, cidr := range block.Except {
		if p, err = netip.ParsePrefix(cidr); err != nil {
			return nil
		}
		holes[i] = rangeOf(p)
	}
	var out ranges
	for _, hole := range merge(holes) {
		if hole.last.Less(rest.first) || rest.last.Less(hole.first) {
			continue
		}
		if rest.first.Less(hole.first) {
			out = append(out, addrRange{rest.first, hole.first.Prev()})
		}
		if !hole.last.Less(rest.last) {
			return out
		}
		rest.first = hole.last.Next()
	}
	return append(out, rest)
}

// merge returns the union. It sorts its argument.
func merge(all []addrRange) ranges {
	slices.SortFunc(all, func(a, b addrRange) int { return a.first.Compare(b.first) })
	var out ranges
	for _, r := range all {
		if n := len(out) - 1; n < 0 || out[n].last.Less(r.first) && out[n].last.Next() != r.first {
			out = append(out, r)
		} else if out[n].last.Less(r.last) {
			out[n].last = r.last
		}
	}
	return out
}

func (rs ranges) contains(addr netip.Addr) bool {
	i, _ := slices.BinarySearchFunc(rs, addr, func(r addrRange, a netip.Addr) int { return r.last.Compare(a) })
	return i < len(rs) && !addr.Less(rs[i].first)
}
