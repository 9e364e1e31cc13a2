package network

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/netdump"
)

const (
	routeProtocol = 72
	loopbackIndex = 1 // in every namespace
)

// routeKey identifies one of the agent's routes.
type routeKey struct {
	table int
	dst   netip.Prefix
}

// keyOf returns a route's key. r.Dst is never nil, because the netlink library fills it in even for a default route.
func keyOf(r netlink.Route) routeKey {
	a, _ := netip.AddrFromSlice(r.Dst.IP)
	bits, _ := r.Dst.Mask.Size()
	return routeKey{r.Table, netip.PrefixFrom(a.Unmap(), bits)}
}

// fixedRoutes returns the routes that depend on neither pods nor peers.
func fixedRoutes(cfg Config, serviceRanges, podRanges []netip.Prefix, encrypts bool) []netlink.Route {
	local := func(table int, dst netip.Prefix) netlink.Route {
		return netlink.Route{LinkIndex: loopbackIndex, Dst: ipnet(dst), Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST, Table: table}
	}
	var fixed []netlink.Route
	for _, r := range serviceRanges {
		// Without the source, a program on the node would dial a ClusterIP from that very ClusterIP.
		services := local(unix.RT_TABLE_LOCAL, r)
		services.Src = cfg.NodeIPs.For(r.Addr()).AsSlice()
		fixed = append(fixed, services)
	}
	for _, s := range cfg.stacks() {
		// The metric keeps this route apart from the kernel's route for the overlay's address.
		own := local(unix.RT_TABLE_LOCAL, single(s.subnet.Addr()))
		own.Priority = 1
		// A packet to a pod that is gone must not leave by the default route, and a dial to it fails at once.
		unused := netlink.Route{Dst: ipnet(s.subnet), Type: unix.RTN_UNREACHABLE, Table: unix.RT_TABLE_MAIN}
		fixed = append(fixed, own, local(localTable, everything(s.nodeIP)), unused)
	}
	for _, r := range podRanges {
		if encrypts {
			fixed = append(fixed, leakGuard(r))
		}
	}
	return fixed
}

func isFixed(r netlink.Route) bool { return r.Type == unix.RTN_LOCAL || r.Type == unix.RTN_UNREACHABLE }

func isToPeer(r netlink.Route) bool { return r.Gw != nil }

// routes are the node's routes with routeProtocol, as listRoutes has read them and reconcile has changed them.
type routes struct {
	node *node
	have map[routeKey]netlink.Route
}

// dumpRoutes returns the routes of the node's families that equal filter in the given fields.
func dumpRoutes(n *node, filter *netlink.Route, fields uint64) ([]netlink.Route, error) {
	var all []netlink.Route
	for _, family := range n.families() {
		list, err := netdump.Complete(func() ([]netlink.Route, error) { return n.nl.RouteListFiltered(family, filter, fields) })
		if err != nil {
			return nil, fmt.Errorf("list routes: %w", err)
		}
		all = append(all, list...)
	}
	return all, nil
}

func listRoutes(n *node) (routes, error) {
	ours := &netlink.Route{Protocol: routeProtocol, Table: unix.RT_TABLE_UNSPEC}
	list, err := dumpRoutes(n, ours, netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	if err != nil {
		return routes{}, err
	}
	rs := routes{node: n, have: make(map[routeKey]netlink.Route, len(list))}
	for _, r := range list {
		rs.have[keyOf(r)] = r
	}
	return rs, nil
}

// reconcile installs the wanted routes, and deletes all other routes for which removable returns true. It reports whether
// it added or replaced a route. A route that fails does not stop the others, and all errors are returned together.
func (rs routes) reconcile(removable func(netlink.Route) bool, wanted []netlink.Route) (changed bool, err error) {
	var errs []error
	keep := make(map[routeKey]bool, len(wanted))
	for _, w := range wanted {
		keep[keyOf(w)] = true
		r, exists := rs.have[keyOf(w)]
		sameLink := w.LinkIndex == 0 || w.LinkIndex == r.LinkIndex
		if exists && sameLink && r.Gw.Equal(w.Gw) && r.Src.Equal(w.Src) && r.MTU == w.MTU {
			continue
		}
		w.Protocol = routeProtocol
		if err := rs.node.nl.RouteReplace(&w); err != nil {
			errs = append(errs, fmt.Errorf("add the route %s: %w", w.Dst, err))
			continue
		}
		rs.have[keyOf(w)] = w
		changed = true
	}
	for key, r := range rs.have {
		if keep[key] || !removable(r) {
			continue
		}
		if err := ignore(rs.node.nl.RouteDel(&r), unix.ESRCH, unix.ENODEV); err != nil {
			errs = append(errs, fmt.Errorf("remove the route %s: %w", key.dst, err))
			continue
		}
		delete(rs.have, key)
	}
	return changed, errors.Join(errs...)
}

// checkTableIsFree fails if another program uses localTable, whose default route would be replaced.
func checkTableIsFree(n *node) error {
	list, err := dumpRoutes(n, &netlink.Route{Table: localTable}, netlink.RT_FILTER_TABLE)
	if err != nil {
		return err
	}
	for _, r := range list {
		if r.Protocol != routeProtocol {
			return fmt.Errorf("routing table %d contains a route to %s that Holt did not add; move that route to another table", localTable, keyOf(r).dst)
		}
	}
	return nil
}
