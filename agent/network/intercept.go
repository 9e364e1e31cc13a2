package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/dualstack"
)

// SetListeners sets the transparent sockets that receive the intercepted traffic of their family.
func (n *Network) SetListeners(tcp, udp netip.AddrPort) error {
	return n.filter.setLayout(func(l *layout) { l.listeners[familyOf(tcp.Addr())] = [2]netip.AddrPort{tcp, udp} })
}

// Intercept adds and removes destinations whose traffic of one IP protocol goes to the listeners. A destination counts if
// its address is local, or if it is exposed. 0.0.0.0 and :: mean all of the node's addresses in their family. The port 0
// means all ports of a ClusterIP.
//
// Intercept, Expose and Reserve ignore a family that the node lacks. After an error, Run completes their change.
func (n *Network) Intercept(protocol uint8, add, remove []netip.AddrPort) error {
	return n.filter.update(false, func() {
		for _, to := range remove {
			n.filter.sets.put(proxiedSet, to.Addr(), false, destinationElement(protocol, to))
		}
		for _, to := range add {
			n.filter.sets.put(proxiedSet, to.Addr(), true, destinationElement(protocol, to))
		}
	})
}

// Expose sets and removes destinations whose address does not have to be on the node, such as a load balancer's.
// Connections to such a destination are refused unless it is also intercepted. If it has source ranges, packets from
// other sources are dropped.
func (n *Network) Expose(protocol uint8, set map[netip.AddrPort][]netip.Prefix, remove []netip.AddrPort) error {
	f := n.filter
	put := func(to netip.AddrPort, present bool, sources []netip.Prefix) {
		e := destinationElement(protocol, to)
		f.sets.put(exposedSet, to.Addr(), present, e)
		f.sets.put(restrictedSet, to.Addr(), len(sources) > 0, e)
		f.sets.put(allowedSet, to.Addr(), false, f.allowed[e]...)
		delete(f.allowed, e)
		for _, r := range outermost(sources) { // the kernel rejects overlapping intervals
			if r.Addr().BitLen() == to.Addr().BitLen() && r.IsValid() {
				interval := element{
					key: e.key + string(r.Addr().AsSlice()),
					end: e.key + string(dualstack.Last(r).AsSlice()),
				}
				f.allowed[e] = append(f.allowed[e], interval)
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

// Reserve adds and removes addresses that belong to no machine. Packets to them are rejected unless they are intercepted,
// because a forwarded packet would only come back to the node that announces the address.
func (n *Network) Reserve(add, remove []netip.Addr) error {
	return n.filter.update(len(add) > 0, func() {
		for _, a := range remove {
			n.filter.sets.put(reservedSet, a, false, element{key: string(a.AsSlice())})
		}
		for _, a := range add {
			n.filter.sets.put(reservedSet, a, true, element{key: string(a.AsSlice())})
		}
	})
}

// ServiceRanges returns the ranges of ClusterIPs, which are local to the node. It does not wait. The caller must not change them.
func (n *Network) ServiceRanges() dualstack.Prefixes { return *n.serviceRanges.Load() }

// SetServiceRanges sets the ClusterIP ranges in addition to those in Config. A range that would cut the node off from
// pods or from one of the machines is skipped and reported in the error. The other ranges still apply. If a step fails, the
// later ones still run, and all errors are returned together.
func (n *Network) SetServiceRanges(additional []netip.Prefix, machines []netip.Addr) error {
	var errs []error
	ranges := slices.Clone(n.cfg.ServiceCIDRs)
	machines = slices.Concat(machines, n.cfg.NodeIPs)
	for _, r := range additional {
		switch {
		case !n.cfg.NodeIPs.For(r.Addr()).IsValid(), slices.Contains(ranges, r):
		case !r.Masked().Addr().IsGlobalUnicast(), r.Addr().Is4In6(),
			slices.ContainsFunc(n.PodRanges(), r.Overlaps), slices.ContainsFunc(machines, r.Contains):
			errs = append(errs, fmt.Errorf("network: the service range %s contains special-purpose, pod or node addresses; "+
				"delete its ServiceCIDR", r))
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
	// Traffic to a range that has a local route but no rules would reach the node's own listeners. So install rules for
	// both the old and the new ranges, then change the routes, and only then remove the old rules.
	n.serviceRanges.Store(&ranges)
	errs = append(errs, n.filter.setLayout(func(l *layout) { l.serviceRanges = outermost(slices.Concat(before, ranges)) }))
	rs, err := listRoutes(n.node)
	if err == nil {
		_, err = ensureFixed(n, rs)
	}
	errs = append(errs, err)
	errs = append(errs, n.filter.setLayout(func(l *layout) { l.serviceRanges = ranges }))
	return errors.Join(errs...)
}
