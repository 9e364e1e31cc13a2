package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/dualstack"
)

// Peer is another node of the cluster.
type Peer struct {
	Node     string
	NodeIPs  dualstack.Addrs
	PodCIDRs dualstack.Prefixes
	// Overlay is the peer's setting, from OverlayAnnotation. It is empty for a virtual node, which gets the overlay
	// only across routers.
	Overlay Overlay
	// WireGuard is the value of wireguard.Annotation. It is empty for a peer without --wireguard.
	WireGuard string
	// Offer is the value of nodenet.OfferAnnotation. It is empty for a node without a WireGuard key.
	Offer string
	// MTU is zero for a node that reports none.
	MTU int
	// SilentRelays is the value of nodenet.SilentRelaysAnnotation.
	SilentRelays string
	// ExternalIP may be the zero value.
	ExternalIP                 netip.Addr
	Outside, IsDown, HasServer bool
}

func (p *Peer) identity() (wireguard.Identity, error) {
	return wireguard.ParseIdentity(cmp.Or(p.WireGuard, p.Offer))
}

// publicEndpoint returns the zero value if outside nodes cannot dial the peer.
func (p *Peer) publicEndpoint() netip.AddrPort {
	id, err := p.identity()
	if err != nil {
		return netip.AddrPort{}
	}
	return wireguard.PublicEndpoint(id.Endpoint, p.ExternalIP)
}

// remoteSubnet is a peer's pod subnet in one family. Each has its own path, since a network may treat the families differently.
type remoteSubnet struct {
	// owner has the subnet, and peer gets its packets. They differ if peer is a relay.
	owner, peer *Peer
	prefix      netip.Prefix
	nodeIP      netip.Addr // the peer's address in this family
	local       stack
}

// SetPeers updates the routes to other nodes' pods, and writes only what differs. It skips this node itself. A peer with
// an invalid subnet or address is reported in the error, and the other peers still get their routes.
func (n *Network) SetPeers(peers []Peer) error {
	var errs []error
	var valid []remoteSubnet
	taken := map[netip.Prefix]string{}
	stacks := n.cfg.stacks()
	pods := n.PodRanges()
	encryption := n.peering.encryption
	candidates := relayCandidates(peers)
	silentRelays := n.pathReport.Load().silentRelays
	usesRelay := false
	for _, p := range peers {
		if p.Node == n.cfg.Node {
			continue
		}
		for _, local := range stacks {
			s := remoteSubnet{owner: &p, peer: &p, prefix: p.PodCIDRs.For(local.nodeIP), nodeIP: p.NodeIPs.For(local.nodeIP), local: local}
			if err := s.validate(stacks[0], pods, taken, encryption.isOutsidePair(&p)); err != nil {
				errs = append(errs, fmt.Errorf("network: node %s: %w", p.Node, err))
				break
			}
			taken[s.prefix] = p.Node
			if len(candidates) > 0 && encryption.needsRelay(&p) {
				s = s.through(chooseRelay(candidates, silentRelays, p.SilentRelays))
				usesRelay = true
			}
			valid = append(valid, s)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.peering.relayCandidates = nil
	if usesRelay {
		n.peering.relayCandidates = candidates
	}
	isNewTrial := n.peering.changeover.trial != encryption.trial
	n.peering.changeover.trial = encryption.trial
	if isNewTrial || n.peering.routes.have == nil || !reflect.DeepEqual(valid, n.peering.subnets) {
		wasEncrypting := encryption.inUse.Load()
		errs = append(errs, n.peering.set(valid))
		if encryption.inUse.Load() != wasEncrypting && n.peering.routes.have != nil {
			_, err := ensureFixed(n, n.peering.routes) // for leakGuard
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// validate rejects a subnet whose route could divert traffic that is meant for another node, pod or Service. The peer's
// address does not matter in an outside pair, whose two nodes may well have the same one.
func (s remoteSubnet) validate(primary stack, pods dualstack.Prefixes, taken map[netip.Prefix]string, isOutsidePair bool) error {
	own := s.local
	isUsable := dualstack.IsHost(s.nodeIP) && s.nodeIP != own.nodeIP && !pods.Contains(s.nodeIP) && !own.services.Contains(s.nodeIP)
	switch {
	case !s.prefix.IsValid() || !pods.Covers(s.prefix) || s.prefix != s.prefix.Masked():
		return fmt.Errorf("its pod subnet %q is not in the cluster's pod ranges %s", s.prefix, pods)
	case s.prefix.Overlaps(own.subnet):
		return fmt.Errorf("its pod subnet %s overlaps this node's subnet", s.prefix)
	case !s.nodeIP.IsValid():
		return fmt.Errorf("it has no %s address", dualstack.Family(own.nodeIP))
	case s.peer.NodeIPs[0].Is4() != primary.nodeIP.Is4():
		return fmt.Errorf("its primary address is not an %s address", dualstack.Family(primary.nodeIP))
	case !isUsable && !isOutsidePair:
		return fmt.Errorf("its address %q is not a valid address for another node", s.nodeIP)
	case taken[s.prefix] != "":
		return fmt.Errorf("its pod subnet %s already belongs to node %s", s.prefix, taken[s.prefix])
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
	filter     *filter
	probers    map[int]*prober // by family; the map does not change

	subnets []remoteSubnet
	known   bool // until the peers are known, the routes of the previous agent stay
	// byPath has the subnets as the last ensure has sorted them.
	byPath     map[path][]remoteSubnet
	changeover changeover
	// relayCandidates is empty unless this node uses a relay.
	relayCandidates []Peer

	// These caches let one peer change without a route dump, and without lookups for all other peers. Run refreshes them
	// when the kernel's state changes.
	routes routes              // as the last ensure has left them; zero after a failure
	routed map[netip.Addr]bool // the results of isBehindRouter
}

// set stores the remote subnets and updates their routes. The subnets stay stored after an error, for the next repair.
func (pg *peering) set(subnets []remoteSubnet) (err error) {
	pg.subnets = subnets
	rs := pg.routes
	if rs.have == nil {
		// If this fails, rs is empty, so no probe results are recovered.
		rs, err = pg.read()
	}
	if !pg.known {
		// Recover the previous agent's probe results: a route through the overlay means that the direct path was
		// filtered.
		for _, s := range subnets {
			route := rs.have[routeKey{unix.RT_TABLE_MAIN, s.prefix}]
			if route.Gw.Equal(overlayGateway(s).AsSlice()) {
				pg.probers[familyOf(s.nodeIP)].assumeFiltered(s)
			}
		}
		pg.known = true
	}
	if err == nil {
		_, err = pg.ensure(rs)
	}
	if err != nil {
		return fmt.Errorf("network: update the routes to other nodes: %w", err)
	}
	return nil
}

// read lists the kernel's routes, and makes the next ensure list the overlay's neighbors.
func (pg *peering) read() (routes, error) {
	pg.routes = routes{}
	pg.overlay.neighbors = nil
	return listRoutes(pg.node)
}

// ensure chooses a path for each remote subnet and installs its route. A subnet without a path does not hold up the others.
// All errors are returned together. A pair that changes over to WireGuard does not count as a change, because that repairs nothing.
func (pg *peering) ensure(rs routes) (changed bool, err error) {
	if !pg.known {
		return false, nil
	}
	var errs []error
	byPath := map[path][]remoteSubnet{}
	probed := map[int][]remoteSubnet{}
	var pending []remoteSubnet
	hasHandshake := pg.encryption.handshakes()
	for _, s := range pg.subnets {
		needed := pg.encryption.needOf(s.peer)
		changesOver := rs.needsHandshake(s, needed)
		switch {
		case changesOver && !hasHandshake(s.peer):
			pending = append(pending, s)
		case needed != notNeeded:
			if changesOver {
				pg.changeover.lingerUntil = time.Now().Add(overlayLinger)
			}
			byPath[encryptedPath] = append(byPath[encryptedPath], s)
			continue
		}
		way, probe, err := pg.choosePlain(s)
		if err != nil {
			errs = append(errs, fmt.Errorf("node %s: %w", s.peer.Node, err))
		}
		byPath[way] = append(byPath[way], s)
		family := familyOf(s.nodeIP)
		if probe {
			probed[family] = append(probed[family], s)
		}
	}
	pg.byPath = byPath
	isLingering := pg.changeover.isLingering()
	errs = append(errs, pg.filter.admitNodes(plainSenders(byPath, isLingering)))
	changed, err = pg.setRoutes(rs, byPath, pending, isLingering)
	if pg.changeover.note(pending, isLingering) {
		pg.cfg.PathsChanged()
	}
	for family, prober := range pg.probers {
		prober.setPeers(probed[family]) // only after setRoutes, because a peer's probe needs the return route
	}
	pg.routes = rs
	if err != nil {
		pg.routes = routes{} // the kernel's routes are uncertain, so set must read them again
	}
	return changed && !isLingering, errors.Join(append(errs, err)...)
}

// plainSenders returns the addresses of the peers that may send unencrypted pod traffic. The overlay takes packets from all of
// them, because a peer with a direct route may change to the overlay first.
func plainSenders(byPath map[path][]remoteSubnet, isLingering bool) (addrs []netip.Addr) {
	subnets := slices.Concat(byPath[directPath], byPath[overlayPath])
	if isLingering {
		subnets = append(subnets, byPath[encryptedPath]...)
	}
	for _, s := range subnets {
		addrs = append(addrs, s.peer.NodeIPs...)
	}
	return addrs
}

// choosePlain returns the unencrypted path to a subnet, and whether probes decide it. Both ends of a pair come to the same choice, because
// a node without the VXLAN device cannot receive from the overlay.
func (pg *peering) choosePlain(s remoteSubnet) (_ path, probe bool, _ error) {
	settings := []Overlay{pg.cfg.Overlay, s.peer.Overlay}
	routed, err := pg.isBehindRouter(s.nodeIP)
	if err != nil && s.nodeIP != s.peer.NodeIPs[0] {
		// If two networks are connected only by the primary family, the overlay carries the other family.
		// If this lookup fails too, routed is false and the first error is reported below.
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
		return noPath, probe, fmt.Errorf("its address %s is behind a router; remove --overlay=never from both nodes", s.nodeIP)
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
	// FIBMatch ignores a router's redirect, which only one of the two nodes may have received.
	way, err := pg.node.nl.RouteGetWithOptions(a.AsSlice(), &netlink.RouteGetOptions{FIBMatch: a.Is6()})
	if err != nil {
		return false, err
	}
	routed := false
	if len(way) > 0 {
		route := way[0]
		hasGateway := route.Gw != nil && !route.Gw.IsUnspecified()
		routed = hasGateway || route.Via != nil || len(route.MultiPath) > 0
	}
	pg.routed[a] = routed
	return routed, nil
}

// setRoutes installs the routes for each kind of path. If one kind fails, it still installs the others, and returns all
// errors together.
func (pg *peering) setRoutes(rs routes, byPath map[path][]remoteSubnet, pending []remoteSubnet, keepOverlay bool) (changed bool, err error) {
	wanted, overlayErr := pg.overlay.routes(byPath[overlayPath])
	removable := isToPeer
	if overlayErr != nil && len(wanted) == 0 {
		// The overlay's routes are unknown, so delete nothing. The other peers still get their routes.
		removable = func(netlink.Route) bool { return false }
	}
	for _, s := range byPath[directPath] {
		wanted = append(wanted, netlink.Route{
			Table: unix.RT_TABLE_MAIN, Dst: ipnet(s.prefix), Gw: s.nodeIP.AsSlice(), Src: s.local.nodeIP.AsSlice(), MTU: pg.cfg.MTU,
		})
	}
	encrypted, encryptionErr := pg.encryption.routes(byPath[encryptedPath], pending, pg.isBehindRouter)
	wanted = append(wanted, encrypted...)
	mtuErr := pg.limitToPeers(wanted, byPath)
	changed, err = rs.reconcile(removable, wanted)
	if len(byPath[overlayPath]) == 0 && !keepOverlay {
		overlayErr = pg.overlay.remove()
	}
	return changed, errors.Join(overlayErr, encryptionErr, mtuErr, err)
}
