package netpolicy

import (
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// AddrRange includes both ends, which are of one family.
type AddrRange struct{ First, Last netip.Addr }

func (r AddrRange) String() string { return r.First.String() + "-" + r.Last.String() }

// AddrRanges is sorted. Its elements neither overlap nor touch, as an interval set of nftables requires.
type AddrRanges []AddrRange

// RangeOf returns the addresses of a prefix.
func RangeOf(p netip.Prefix) AddrRange { return AddrRange{p.Masked().Addr(), dualstack.Last(p)} }

// rangesOf returns a block without its exceptions. An invalid block is empty.
func rangesOf(block *networkingv1.IPBlock) AddrRanges {
	p, err := netip.ParsePrefix(block.CIDR)
	if err != nil {
		return nil
	}
	rest := RangeOf(p)
	holes := make([]AddrRange, len(block.Except))
	for i, cidr := range block.Except {
		if p, err = netip.ParsePrefix(cidr); err != nil {
			return nil
		}
		holes[i] = RangeOf(p)
	}
	var out AddrRanges
	for _, hole := range merge(holes) {
		if hole.Last.Less(rest.First) || rest.Last.Less(hole.First) {
			continue
		}
		if rest.First.Less(hole.First) {
			out = append(out, AddrRange{rest.First, hole.First.Prev()})
		}
		if !hole.Last.Less(rest.Last) {
			return out
		}
		rest.First = hole.Last.Next()
	}
	return append(out, rest)
}

// merge returns the union. It sorts its argument.
func merge(all []AddrRange) AddrRanges {
	slices.SortFunc(all, func(a, b AddrRange) int { return a.First.Compare(b.First) })
	var out AddrRanges
	for _, r := range all {
		n := len(out) - 1
		startsNewRange := n < 0 || (out[n].Last.Less(r.First) && out[n].Last.Next() != r.First)
		if startsNewRange {
			out = append(out, r)
		} else if out[n].Last.Less(r.Last) {
			out[n].Last = r.Last
		}
	}
	return out
}

// Contains reports whether one of the ranges includes addr.
func (rs AddrRanges) Contains(addr netip.Addr) bool {
	i, _ := slices.BinarySearchFunc(rs, addr, func(r AddrRange, a netip.Addr) int { return r.Last.Compare(a) })
	return i < len(rs) && !addr.Less(rs[i].First)
}
