package loadbalancer

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	lb "github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/kinds"
)

// addressPool hands out the addresses of the ranges during one plan.
type addressPool struct {
	ranges    []lb.Range
	holders   map[netip.Addr]*holders
	shared    map[string][]netip.Addr // by sharing key
	requested map[netip.Addr]bool
	machines  func() sets.Set[netip.Addr] // the addresses of nodes and servers
	cursors   map[lb.Range]netip.Addr     // where the next search of each range starts
}

// newAddressPool records who holds which address. all must be in the order of the last changes, so that editing a Service
// never takes an address away from another one.
func newAddressPool(v fsm.View, ranges []lb.Range, virtualIP netip.Addr, all []*corev1.Service) *addressPool {
	p := &addressPool{
		ranges:    ranges,
		holders:   map[netip.Addr]*holders{},
		shared:    map[string][]netip.Addr{},
		requested: map[netip.Addr]bool{},
		cursors:   map[lb.Range]netip.Addr{},
		machines:  sync.OnceValue(func() sets.Set[netip.Addr] { return sets.New(kinds.MachineAddrs(v)...).Insert(virtualIP) }),
	}
	for _, svc := range all {
		for _, a := range statusAddresses(svc) {
			if !lb.Owned(svc) { // another program has chosen the address
				p.hold(a, svc, "")
			}
		}
	}
	for _, svc := range all {
		for _, a := range lb.Announced(svc) {
			p.hold(a, svc, lb.SharingKey(svc))
		}
		addresses, _ := requests(svc) // assign reports the mistake
		for _, a := range addresses {
			p.requested[a] = true
		}
	}
	return p
}

// requests returns the addresses that the Service asks for. ok is false if one is invalid, is not in one of the Service's
// IP families, or is the second of its family.
func requests(svc *corev1.Service) (addresses []netip.Addr, ok bool) {
	for _, text := range lb.SplitList(lb.RequestedAddresses(svc)) {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return nil, false
		}
		family := dualstack.Family(a)
		if !slices.Contains(svc.Spec.IPFamilies, family) || ofFamily(addresses, family).IsValid() {
			return nil, false
		}
		addresses = append(addresses, a)
	}
	return addresses, true
}

// ofFamily returns the first address of the family, or the zero address.
func ofFamily(addresses []netip.Addr, family corev1.IPFamily) netip.Addr {
	for _, a := range addresses {
		if dualstack.Family(a) == family {
			return a
		}
	}
	return netip.Addr{}
}

// serves reports whether the Service needs addresses of its own instead of the nodes' addresses.
// MetalLB's annotations do not count, because many charts have them.
func (p *addressPool) serves(svc *corev1.Service) bool {
	if metav1.HasAnnotation(svc.ObjectMeta, lb.NodesAnnotation) {
		return true
	}
	name := svc.Annotations[lb.RangeAnnotation]
	if name == lb.NodesRange {
		return false
	}
	asksForAddress := cmp.Or(name, svc.Annotations[lb.AddressesAnnotation], svc.Spec.LoadBalancerIP) != ""
	return len(p.ranges) > 0 || len(lb.Announced(svc)) > 0 || asksForAddress
}

// assign finds an address for each family. A Service keeps an address that cannot be replaced, so that a mistyped
// request or a server without the flag takes nothing offline.
func (p *addressPool) assign(svc *corev1.Service) decision {
	wanted, valid := requests(svc)
	have := slices.DeleteFunc(lb.Announced(svc), func(a netip.Addr) bool { return p.holders[a].obstacle(svc) != "" })
	if !valid {
		d := rejection("InvalidAddress", "The requested address %.100q is invalid. Request at most one address for each of the IP families %v.",
			lb.RequestedAddresses(svc), svc.Spec.IPFamilies)
		d.ingress = ingressOf(have, nil)
		return d
	}
	d := decision{status: metav1.ConditionTrue, reason: "AddressAssigned", text: "The Service has been assigned addresses from a load balancer range."}
	var addresses []netip.Addr
	for i, family := range svc.Spec.IPFamilies {
		old := ofFamily(have, family)
		request := ofFamily(wanted, family)
		a, failure := p.choose(svc, family, old, request)
		preferDualStack := ptr.Deref(svc.Spec.IPFamilyPolicy, "") == corev1.IPFamilyPolicyPreferDualStack
		otherFamilyMayServe := len(addresses) > 0 || i+1 < len(svc.Spec.IPFamilies)
		optional := preferDualStack && !request.IsValid() && otherFamilyMayServe
		if !a.IsValid() && !optional {
			d = failure
		}
		a = cmp.Or(a, old)
		if a.IsValid() {
			addresses = append(addresses, a)
			p.hold(a, svc, lb.SharingKey(svc))
		}
	}
	d.ingress = ingressOf(addresses, nil)
	return d
}

// choose returns the Service's address of one family, or the zero address and the reason. old and request may be zero.
func (p *addressPool) choose(svc *corev1.Service, family corev1.IPFamily, old, request netip.Addr) (a netip.Addr, failure decision) {
	name := lb.RequestedRange(svc)
	ranges := slices.DeleteFunc(slices.Clone(p.ranges), func(r lb.Range) bool {
		return dualstack.Family(r.First) != family || (name != "" && r.Name != name)
	})
	preferred := cmp.Or(request, old)
	inRange := slices.ContainsFunc(ranges, func(r lb.Range) bool { return r.Contains(preferred) })
	isDefault := func(r lb.Range) bool { return r.Name == lb.DefaultRange }
	if name == "" && !inRange && !request.IsValid() && slices.ContainsFunc(p.ranges, isDefault) {
		ranges = slices.DeleteFunc(ranges, func(r lb.Range) bool { return !isDefault(r) }) // other ranges are used only on request
	}
	switch obstacle := p.holders[request].obstacle(svc); {
	case len(ranges) == 0:
		return a, rejection("NoRange", "There is no %s range named %.63q. Add it to the ConfigMap kube-system/%s, or to --load-balancer-range on all servers.",
			family, cmp.Or(name, lb.DefaultRange), lb.RangesConfigMap)
	case inRange && preferred == old:
		return old, failure
	case !request.IsValid():
		// The caller uses the failure only if the address is zero.
		a = cmp.Or(p.shareable(svc, ranges), p.firstFree(ranges))
		return a, rejection("RangeFull", "The Service's address ranges have no free %s address. Add a range or delete a Service.", family)
	case !inRange:
		return a, rejection("AddressNotInRange", "%s is outside the ranges that the Service may use. Ask for another address or add a range.", request)
	case p.machines().Has(request):
		return a, rejection("AddressInUse", "%s belongs to a node or a server. Ask for another address.", request)
	case obstacle != "":
		return a, rejection("AddressInUse", "%s %s", request, obstacle)
	}
	return request, failure
}

// firstFree returns the lowest free address, or the zero address.
func (p *addressPool) firstFree(ranges []lb.Range) netip.Addr {
	for _, r := range ranges {
		for a := cmp.Or(p.cursors[r], r.First); r.Contains(a); a = a.Next() {
			p.cursors[r] = a
			if p.holders[a] == nil && !p.requested[a] && !p.machines().Has(a) {
				return a
			}
		}
	}
	return netip.Addr{}
}
