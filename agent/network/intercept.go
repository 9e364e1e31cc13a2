package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/dualstack"
)

// SetListeners names the transparent sockets that get the intercepted traffic of their family.
func (n *Network) SetListeners(tcp, udp netip.AddrPort) error {
	return n.filter.setLayout(func(l *layout) { l.listeners[familyOf(tcp.Addr())] = [2]netip.AddrPort{tcp, udp} })
}

// Intercept adds and removes destinations whose traffic of one IP protocol goes to the listeners. A destination counts if
// its address is local, or if it is exposed. 0.0.0.0 and :: mean all of the node's addresses in their family.
//
// Intercept, Expose and Reserve ignore a family that the node lacks. After an error, Run completes their change.
func (n *Network) Intercept(protocol uint8, add, remove []netip.AddrPort) error {
	return n.filter.update(false, func() {
		for i, to := range slices.Concat(remove, add) {
			n.filter.sets.put(proxiedSet, to.Addr(), i >= len(remove), destinationElement(protocol, to))
		}
	})
}

// Expose sets and removes destinations whose address the node need not have, as a load balancer's. Such a destination is
// refused while it is not intercepted. If it has ranges of sources, the packets of other sources are dropped.
func (n *Network) Expose(protocol uint8, set map[netip.AddrPort][]netip.Prefix, remove []netip.AddrPort) error {
	f := n.filter
	put := func(to netip.AddrPort, present bool, sources []netip.Prefix) {
		e := destinationElement(protocol, to)
		f.sets.put(exposedSet, to.Addr(), present, e)
		f.sets.put(restrictedSet, to.Addr(), len(sources) > 0, e)
		f.sets.put(allowedSet, to.Addr(), false, f.allowed[e]...)
		delete(f.allowed, e)
		for _, r := range outermost(sources) { // the kernel refuses intervals that overlap
			if r.Addr().BitLen() == to.Addr().BitLen() && r.IsValid() {
				f.allowed[e] = append(f.allowed[e], element{e.key + string(r.Addr().AsSlice()), e.key + string(dualstack.Last(r).AsSlice())})
			}
		}
		f.sets.put(allowedSet, to.Addr(), true, f.allowed[e]...)
	}
	return f.update(len(set) > 0, func() {
		for _, to := range remove {
			put(to, false, nil)
		}
		for to, sources := range set {
			put(to, true, sources)
		}
	})
}

// Reserve adds and removes addresses that no machine has. Packets to them are refused unless they are intercepted.
// Forwarded, they would come back to the node that announces the address.
func (n *Network) Reserve(add, remove []netip.Addr) error {
	return n.filter.update(len(add) > 0, func() {
		for i, a := range slices.Concat(remove, add) {
			n.filter.sets.put(reservedSet, a, i >= len(remove), element{key: string(a.AsSlice())})
		}
	})
}

// ServiceRanges returns the ranges of ClusterIPs, which are local to the node. It does not wait. The caller must not change them.
func (n *Network) ServiceRanges() dualstack.Prefixes { return *n.serviceRanges.Load() }

// SetServiceRanges sets the ranges of ClusterIPs besides those of Config. A range that would cut the node off from pods or
// from one of the machines causes an error, and does not stop the others.
func (n *Network) SetServiceRanges(further []netip.Prefix, machines []netip.Addr) error {
	var errs []error
	ranges := slices.Clone(n.cfg.ServiceCIDRs)
	machines = slices.Concat(machines, n.cfg.NodeIPs)
	for _, r := range further {
		switch {
		case !n.cfg.NodeIPs.For(r.Addr()).IsValid(), slices.Contains(ranges, r):
		case !r.Masked().Addr().IsGlobalUnicast(), r.Addr().Is4In6(),
			slices.ContainsFunc(n.PodRanges(), r.Overlaps), slices.ContainsFunc(machines, r.Contains):
			errs = append(errs, fmt.Errorf("network: the service range %s has special addresses, or those of pods or nodes: delete its ServiceCIDR", r))
		default:
			ranges = append(ranges, r)
		}
	}
	ranges = outermost(ranges)
	n.mu.Lock()
	defer n.mu.Unlock()
	before := n.ServiceRanges()
	if slices.Equal(ranges, outermost(before)) {
		return errors.Join(errs...)
	}
	// A local range without its rules would lead to the node's own listeners. So the rules come first and go last.
	n.serviceRanges.Store(&ranges)
	errs = append(errs, n.filter.setLayout(func(l *layout) { l.serviceRanges = outermost(slices.Concat(before, ranges)) }))
	rs, err := listRoutes(n.node)
	if err == nil {
		_, err = ensureFixed(n, rs)
	}
	return errors.Join(append(errs, err, n.filter.setLayout(func(l *layout) { l.serviceRanges = ranges }))...)
}
