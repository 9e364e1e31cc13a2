package loadbalancer

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/dualstack"
)

const (
	// RangesConfigMap in kube-system has a list of ranges under each name.
	RangesConfigMap = "holt-load-balancer-ranges"
	// DefaultRange is the name of the ranges for Services that name no range.
	DefaultRange = "default"
	// NodesRange is the name by which a Service asks for the nodes' addresses.
	NodesRange = "nodes"
)

// Range is a span of addresses for load balancers, both ends included. Several ranges may have one name.
type Range struct {
	Name        string
	First, Last netip.Addr
}

// Contains reports whether a is in the range.
func (r Range) Contains(a netip.Addr) bool {
	return a.Zone() == "" && r.First.Compare(a) <= 0 && a.Compare(r.Last) <= 0
}

// ParseRange reads [NAME=]ADDRESSES. ADDRESSES is FIRST-LAST, a prefix, or one address.
func ParseRange(text string) (Range, error) {
	name, addresses, named := strings.Cut(text, "=")
	if !named {
		name = DefaultRange
		addresses = text
	}
	if name == NodesRange || len(validation.IsConfigMapKey(name)) > 0 {
		return Range{}, fmt.Errorf("%q: the name must consist of letters, digits, '-', '_' or '.', and not be %q", text, NodesRange)
	}
	r := Range{Name: name}
	p, err := netip.ParsePrefix(addresses)
	switch {
	case err != nil:
		first, last, two := strings.Cut(addresses, "-")
		if !two {
			last = first
		}
		r.First, _ = netip.ParseAddr(first) // the zero address is rejected below
		r.Last, _ = netip.ParseAddr(last)
	case p != p.Masked():
		return Range{}, fmt.Errorf("%q: the address is not the start of the prefix; write %s or FIRST-LAST", text, p.Masked())
	default:
		r.First, r.Last = hosts(p)
	}
	if !unicast(r.First) || !unicast(r.Last) || r.First.Is4() != r.Last.Is4() || r.Last.Less(r.First) {
		return Range{}, fmt.Errorf("%q: expected unicast addresses of the same IP family, such as 192.0.2.10-192.0.2.20 or 192.0.2.16/28", text)
	}
	return r, nil
}

func unicast(a netip.Addr) bool { return a.IsGlobalUnicast() && !a.Is4In6() && a.Zone() == "" }

// hosts returns the first and last address of a prefix. It skips an address that looks like a network or broadcast address.
func hosts(p netip.Prefix) (first, last netip.Addr) {
	first = p.Addr()
	last = dualstack.Last(p)
	if first.As16()[15] == 0 && !p.IsSingleIP() {
		first = first.Next()
	}
	if last.Is4() && last.As4()[3] == 0xff && !p.IsSingleIP() {
		last = last.Prev()
	}
	return first, last
}

// ParseRanges reads the data of the RangesConfigMap. It returns the valid ranges even if there is an error.
func ParseRanges(data map[string]string) (ranges []Range, errs error) {
	for _, name := range slices.Sorted(maps.Keys(data)) {
		for _, addresses := range SplitList(data[name]) {
			r, err := ParseRange(name + "=" + addresses)
			if err == nil {
				ranges = append(ranges, r)
			}
			errs = errors.Join(errs, err)
		}
	}
	return ranges, errs
}

// CheckOverlap returns an error if a range overlaps the given ranges of pods and Services.
func CheckOverlap(ranges []Range, internal []netip.Prefix) error {
	for _, r := range ranges {
		for _, p := range internal {
			if p.Contains(r.First) || r.Contains(p.Addr()) {
				return fmt.Errorf("%s-%s overlaps the cluster's range %s: choose unused addresses in the nodes' network", r.First, r.Last, p)
			}
		}
	}
	return nil
}

// SplitList splits at commas and white space, and drops a byte order mark.
func SplitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == '\ufeff' || unicode.IsSpace(r) })
}
