package network

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/dualstack"
)

// Peer is another node of the cluster.
type Peer struct {
	Node     string
	NodeIPs  dualstack.Addrs
	PodCIDRs dualstack.Prefixes
	// Overlay is the peer's setting, from OverlayAnnotation. It is empty for an older agent, which uses the overlay
	// only across routers.
	Overlay Overlay
	// WireGuard is the value of wireguard.Annotation. It is empty for a peer without WireGuard.
	WireGuard string
}

// remoteSubnet is a peer's pod subnet in one family. Each has its own path, since a network may treat the families differently.
type remoteSubnet struct {
	peer   *Peer
	prefix netip.Prefix
	nodeIP netip.Addr // the peer's address in this family
	local  stack
}

// SetPeers makes the routes to other nodes' pods match peers, and touches only what differs. This node itself is
// skipped. A peer with an impossible subnet or address causes an error, and does not stop the others.
func (n *Network) SetPeers(peers []Peer) error {
	var errs []error
	var valid []remoteSubnet
	taken := map[netip.Prefix]string{}
	stacks := n.cfg.stacks()
	pods := n.PodRanges()
	for _, p := range peers {
		if p.Node == n.cfg.Node {
			continue
		}
		for _, local := range stacks {
			s := remoteSubnet{&p, p.PodCIDRs.For(local.nodeIP), p.NodeIPs.For(local.nodeIP), local}
			if err := s.validate(stacks[0], pods, taken); err != nil {
				errs = append(errs, fmt.Errorf("network: node %s: %w", p.Node, err))
				break
			}
			taken[s.prefix] = p.Node
			valid = append(valid, s)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.peering.routes.have == nil || !reflect.DeepEqual(valid, n.peering.subnets) {
		errs = append(errs, n.peering.set(valid))
	}
	return errors.Join(errs...)
}

// validate refuses a peer that would attract the traffic of others.
func (s remoteSubnet) validate(primary stack, pods dualstack.Prefixes, taken map[netip.Prefix]string) error {
	switch own := s.local; {
	case !s.prefix.IsValid() || !pods.Covers(s.prefix) || s.prefix != s.prefix.Masked():
		return fmt.Errorf("its pod subnet %q is not in the cluster's %s", s.prefix, pods)
	case s.prefix.Overlaps(own.subnet):
		return fmt.Errorf("its pod subnet %s overlaps this node's", s.prefix)
	case !s.nodeIP.IsValid():
		return fmt.Errorf("it has no %s address: upgrade its agent", dualstack.Family(own.nodeIP))
	case s.peer.NodeIPs[0].Is4() != primary.nodeIP.Is4():
		return fmt.Errorf("its first address is not %s", dualstack.Family(primary.nodeIP))
	case !dualstack.IsHost(s.nodeIP) || s.nodeIP == own.nodeIP || pods.Contains(s.nodeIP) || own.services.Contains(s.nodeIP):
		return fmt.Errorf("its address %q cannot be another node's", s.nodeIP)
	case taken[s.prefix] != "":
		return fmt.Errorf("its pod subnet %s is node %s's", s.prefix, taken[s.prefix])
	}
	return nil
}

// path is a way to a remote subnet.
type path int

const (
	noPath path = iota
	directPath
	overlayPath
	encryptedPath
)

// peering decides how other nodes' pods are reached.
type peering struct {
	cfg        Config
	node       *node
	overlay    *overlay
	encryption *encryption
	probers    map[int]*prober // by family; the map does not change

	subnets []remoteSubnet
	known   bool // until the peers are known, the routes of the previous agent stay

	// A change of one peer costs no dump and no lookup for the other peers. Run reads the kernel again when it has changed.
	routes routes              // as the last ensure has left them; zero after a failure
	routed map[netip.Addr]bool // the results of isBehindRouter
}

func (pg *peering) set(subnets []remoteSubnet) (err error) {
	pg.subnets = subnets
	rs := pg.routes
	if rs.have == nil {
		rs, err = pg.read()
	}
	if !pg.known {
		// The previous agent's routes hold the results of its probes.
		for _, s := range subnets {
			if rs.have[routeKey{unix.RT_TABLE_MAIN, s.prefix}].Gw.Equal(overlayGateway(s).AsSlice()) {
				pg.probers[familyOf(s.nodeIP)].assumeFiltered(s)
			}
		}
		pg.known = true
	}
	if err == nil {
		_, err = pg.ensure(rs)
	}
	if err != nil {
		return fmt.Errorf("network: routes to other nodes: %w", err)
	}
	return nil
}

// read lists the kernel's routes, and makes the next ensure list the overlay's neighbours.
func (pg *peering) read() (routes, error) {
	pg.routes = routes{}
	pg.overlay.neighbours = nil
	return listRoutes(pg.node)
}

// ensure routes to each remote subnet.
func (pg *peering) ensure(rs routes) (changed bool, err error) {
	if !pg.known {
		return false, nil
	}
	var errs []error
	byPath := map[path][]remoteSubnet{}
	probed := map[int][]remoteSubnet{}
	for _, s := range pg.subnets {
		way, probe, err := pg.choose(s)
		if err != nil {
			errs = append(errs, fmt.Errorf("node %s: %w", s.peer.Node, err))
		}
		byPath[way] = append(byPath[way], s)
		family := familyOf(s.nodeIP)
		if probe {
			probed[family] = append(probed[family], s)
		}
	}
	changed, err = pg.setRoutes(rs, byPath)
	for family, prober := range pg.probers {
		prober.setPeers(probed[family]) // after the routes: a peer's probe needs the route back
	}
	pg.routes = rs
	if err != nil {
		pg.routes = routes{}
	}
	return changed, errors.Join(append(errs, err)...)
}

// choose returns the path to a subnet, and whether probes decide it. Both ends of a pair come to the same choice, because
// a node without the VXLAN device cannot receive from the overlay.
func (pg *peering) choose(s remoteSubnet) (_ path, probe bool, _ error) {
	if pg.encryption.covers(s.peer) {
		return encryptedPath, false, nil
	}
	settings := []Overlay{pg.cfg.Overlay, s.peer.Overlay}
	routed, err := pg.isBehindRouter(s.nodeIP)
	if err != nil && s.nodeIP != s.peer.NodeIPs[0] {
		// Sites that only the primary family connects get the other family through the overlay.
		routed, _ = pg.isBehindRouter(s.peer.NodeIPs[0])
		if routed {
			err = nil
		}
	}
	probe = !routed && pg.cfg.Overlay == OverlayAuto && s.peer.Overlay == OverlayAuto
	switch {
	case err != nil:
		return noPath, probe, fmt.Errorf("no route to its address %s: %w", s.nodeIP, err)
	case routed && slices.Contains(settings, OverlayNever):
		return noPath, probe, fmt.Errorf("its address %s is behind a router: remove --overlay=never from both nodes", s.nodeIP)
	case !routed && (s.peer.Overlay == "" || slices.Contains(settings, OverlayNever)):
		return directPath, probe, nil
	case routed, slices.Contains(settings, OverlayAlways), pg.probers[familyOf(s.nodeIP)].isFiltered(s):
		return overlayPath, probe, nil
	}
	return directPath, probe, nil
}

func (pg *peering) isBehindRouter(a netip.Addr) (bool, error) {
	if routed, ok := pg.routed[a]; ok {
		return routed, nil
	}
	// FIBMatch ignores a router's redirect, which only one end of a pair may have got.
	way, err := pg.node.nl.RouteGetWithOptions(a.AsSlice(), &netlink.RouteGetOptions{FIBMatch: a.Is6()})
	if err != nil {
		return false, err
	}
	pg.routed[a] = len(way) > 0 && (way[0].Gw != nil && !way[0].Gw.IsUnspecified() || way[0].Via != nil || len(way[0].MultiPath) > 0)
	return pg.routed[a], nil
}

func (pg *peering) setRoutes(rs routes, byPath map[path][]remoteSubnet) (changed bool, err error) {
	wanted, overlayErr := pg.overlay.routes(byPath[overlayPath])
	stale := isToPeer
	if overlayErr != nil && len(wanted) == 0 {
		stale = func(netlink.Route) bool { return false } // the direct peers get their routes all the same
	}
	for _, s := range byPath[directPath] {
		wanted = append(wanted, netlink.Route{
			Table: unix.RT_TABLE_MAIN, Dst: ipnet(s.prefix), Gw: s.nodeIP.AsSlice(), Src: s.local.nodeIP.AsSlice(),
		})
	}
	encrypted, encryptionErr := pg.encryption.routes(byPath[encryptedPath], pg.isBehindRouter)
	changed, err = rs.reconcile(stale, append(wanted, encrypted...))
	if len(byPath[overlayPath]) == 0 {
		overlayErr = pg.overlay.remove()
	}
	return changed, errors.Join(overlayErr, encryptionErr, err)
}
