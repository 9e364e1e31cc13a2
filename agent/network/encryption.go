package network

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
)

// encryption routes through WireGuard to the peers that need it.
type encryption struct {
	cfg     Config
	node    *node
	device  *wireguard.Device // nil without a key
	setting nodenet.Encryption
	// trial is the value of nodenet.TrialAnnotation, or "".
	trial string
	// inUse is set while the link should exist. Without --wireguard, that is only while a peer needs it.
	inUse atomic.Bool
	// warned holds the peers that have been reported as lacking WireGuard.
	warned          map[string]bool
	warnedUserspace bool
}

// need says whether the traffic to a peer is encrypted. Both ends of a pair come to the same result.
type need int

const (
	notNeeded need = iota
	// onTrial uses a plain route, and creates one if necessary, until WireGuard is known to work.
	onTrial
	// afterHandshake keeps a plain route that exists until WireGuard is known to work.
	afterHandshake
	atOnce
)

// needOf warns once about a peer that stays unencrypted although this node has --wireguard.
func (e *encryption) needOf(p *Peer) need {
	const maxWarnings = 10
	switch {
	case e.cfg.alwaysEncrypts() && p.WireGuard != "":
		return atOnce
	case e.isOutsidePair(p):
		return afterHandshake
	case e.cfg.hasKey() && p.Offer != "" && e.setting.Covers(e.node.ips[0], p.NodeIPs[0]):
		if e.trial != "" {
			return onTrial
		}
		return afterHandshake
	case e.cfg.alwaysEncrypts() && !e.warned[p.Node] && len(e.warned) < maxWarnings:
		e.warned[p.Node] = true
		e.cfg.Warn("PeerNotEncrypted", fmt.Sprintf("Pod traffic to node %s is not encrypted. Start its agent with --wireguard.", p.Node))
	}
	return notNeeded
}

// isOutsidePair reports whether this node or the peer is an outside node, and both can use WireGuard.
func (e *encryption) isOutsidePair(p *Peer) bool {
	return (e.cfg.Outside || p.Outside) && e.cfg.hasKey() && p.Offer != ""
}

// headers returns how many bytes of a pod's MTU to reserve for WireGuard.
func (e *encryption) headers() int {
	if !e.inUse.Load() {
		return 0
	}
	return wireguard.Overhead
}

// start runs before the peers are known. A link that the previous agent has created on demand stays until then.
func (e *encryption) start() error {
	if e.cfg.hasKey() && e.cfg.WireGuardOnDemand {
		_, err := e.node.nl.LinkByName(wireguard.Link)
		e.inUse.Store(err == nil)
		return ignore(err)
	}
	_, err := e.ensure(false)
	return err
}

// ensure creates the WireGuard link. If that is not needed, it removes any leftover link and returns nil.
func (e *encryption) ensure(hasPeers bool) (netlink.Link, error) {
	e.inUse.Store(hasPeers || e.cfg.alwaysEncrypts())
	if !e.inUse.Load() {
		return nil, e.remove()
	}
	mtu, err := e.node.pathMTU()
	if err != nil {
		return nil, err
	}
	link, err := e.device.Ensure(e.node.wireGuardMTU(mtu))
	if err != nil {
		return nil, err
	}
	if e.cfg.WireGuardOnDemand && !e.device.InKernel() && !e.warnedUserspace {
		e.warnedUserspace = true
		e.cfg.Warn("WireGuardInUserspace", "The kernel has no WireGuard, so the agent encrypts pod traffic itself. That is slower, and the "+
			"traffic pauses while the agent restarts. Install the kernel module wireguard, and reboot.")
	}
	return link, addressTunnel(e.node, link, e.cfg.stacks())
}

func (n *node) wireGuardMTU(pathMTU int) int { return max(pathMTU-wireguard.Overhead, n.minLinkMTU()) }

// routes configures the device's peers, and returns the routes through the device to the subnets in active. The peers of those in
// pending only get handshakes. The caller should install the routes even if there is an error, which may concern only some peers.
// If the link cannot be set up, there are no routes.
func (e *encryption) routes(active, pending []remoteSubnet, isBehindRouter func(netip.Addr) (bool, error)) (wanted []netlink.Route, _ error) {
	link, err := e.ensure(len(active)+len(pending) > 0)
	if link == nil || err != nil {
		return nil, err
	}
	var errs []error
	peers := map[wireguard.Key]wireguard.Peer{}
	owners := map[wireguard.Key]string{e.device.PrivateKey.PublicKey(): e.cfg.Node}
	for i, s := range slices.Concat(active, pending) {
		id, err := s.peer.identity()
		if err != nil {
			errs = append(errs, fmt.Errorf("node %s: annotation %s or %s: %w", s.peer.Node, wireguard.Annotation, nodenet.OfferAnnotation, err))
			continue
		}
		peer := peers[id.PublicKey]
		switch owner := owners[id.PublicKey]; {
		case owner == "":
			owners[id.PublicKey] = s.peer.Node
			peer = e.peerOf(s.peer, id, isBehindRouter)
		case owner != s.peer.Node:
			errs = append(errs, fmt.Errorf("node %s has the WireGuard key of node %s, but keys must be unique; on the first node, delete network/wireguard.key and restart the agent",
				s.peer.Node, owner))
			continue
		}
		peer.Subnets = append(peer.Subnets, s.prefix)
		if i < len(active) {
			wanted = append(wanted, encryptedRoute(link, s))
		} else {
			peer.Keepalive = true // causes a handshake
		}
		peers[id.PublicKey] = peer
	}
	errs = append(errs, e.device.SetPeers(slices.Collect(maps.Values(peers))))
	return wanted, errors.Join(errs...)
}

func (e *encryption) peerOf(p *Peer, id wireguard.Identity, isBehindRouter func(netip.Addr) (bool, error)) wireguard.Peer {
	if e.isOutsidePair(p) {
		id.Endpoint = p.publicEndpoint()
		return wireguard.Peer{Identity: id, Keepalive: id.Endpoint.IsValid()}
	}
	routed, _ := isBehindRouter(id.Endpoint.Addr()) // without a route, the peer may still reach this node
	return wireguard.Peer{Identity: id, Keepalive: routed}
}

// encryptedRoute returns the route to a subnet through WireGuard. The gateway is a placeholder that lets isToPeer
// recognize the route. WireGuard itself chooses the peer by the destination address.
func encryptedRoute(link netlink.Link, s remoteSubnet) netlink.Route {
	return tunnelRoute(link, s, encryptedGateways.For(s.prefix.Addr()))
}

var encryptedGateways = dualstack.Addrs{netip.MustParseAddr("169.254.1.2"), netip.MustParseAddr("fe80::2")}

// leakGuard keeps packets for pods off the default route while the link or a peer's route is missing.
func leakGuard(pods netip.Prefix) netlink.Route {
	return netlink.Route{Dst: ipnet(pods), Type: unix.RTN_UNREACHABLE, Table: unix.RT_TABLE_MAIN}
}

func (e *encryption) close() {
	if e.device != nil {
		e.device.Close()
	}
}

func (e *encryption) remove() error {
	e.close()
	return removeLink(e.node, wireguard.Link)
}
