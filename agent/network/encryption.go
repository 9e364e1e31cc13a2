package network

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network/wireguard"
)

// encryption routes through WireGuard to the peers that have it too.
type encryption struct {
	cfg    Config
	node   *node
	device *wireguard.Device // nil without WireGuard
	// warned has the peers whose lack of WireGuard was reported.
	warned map[string]bool
}

// covers reports whether the traffic to a peer must be encrypted.
func (e *encryption) covers(p *Peer) bool {
	const mostWarnings = 10
	if e.device != nil && p.WireGuard == "" && !e.warned[p.Node] && len(e.warned) < mostWarnings {
		e.warned[p.Node] = true
		e.cfg.Warn("PeerNotEncrypted", fmt.Sprintf("Pod traffic to node %s is not encrypted. Start its agent with --wireguard.", p.Node))
	}
	return e.device != nil && p.WireGuard != ""
}

// headers is the room that a pod's link leaves for WireGuard's headers.
func (e *encryption) headers() int {
	if e.device == nil {
		return 0
	}
	return wireguard.Overhead
}

// ensure makes the link, or removes that of an earlier configuration and returns nil.
func (e *encryption) ensure() (netlink.Link, error) {
	if e.device == nil {
		return nil, e.remove()
	}
	up, err := e.node.uplink(e.node.ips[0])
	if err != nil {
		return nil, err
	}
	const leastForIPv6 = 1280
	link, err := e.device.Ensure(max(up.Attrs().MTU-wireguard.Overhead, leastForIPv6))
	if err != nil {
		return nil, err
	}
	return link, addressTunnel(e.node, link, e.cfg.stacks())
}

// routes makes the device reach the subnets, and returns the routes through it. They are valid beside an error.
func (e *encryption) routes(subnets []remoteSubnet, isBehindRouter func(netip.Addr) (bool, error)) (wanted []netlink.Route, _ error) {
	link, err := e.ensure()
	if link == nil || err != nil {
		return nil, err
	}
	var errs []error
	var peers []wireguard.Peer
	owners := map[wireguard.Key]string{e.device.PrivateKey.PublicKey(): e.cfg.Node}
	for _, s := range subnets { // a peer's subnets are adjacent
		id, err := wireguard.ParseIdentity(s.peer.WireGuard)
		switch owner := owners[id.PublicKey]; {
		case err != nil:
			errs = append(errs, fmt.Errorf("node %s: annotation %s: %w", s.peer.Node, wireguard.Annotation, err))
			continue
		case owner == "":
			routed, _ := isBehindRouter(id.Endpoint.Addr()) // without a route, the peer may still reach this node
			owners[id.PublicKey] = s.peer.Node
			peers = append(peers, wireguard.Peer{Identity: id, Keepalive: routed})
		case owner != s.peer.Node:
			errs = append(errs, fmt.Errorf("node %s has the WireGuard key of node %s: remove its file network/wireguard.key and restart its agent",
				s.peer.Node, owner))
			continue
		}
		peer := &peers[len(peers)-1]
		peer.Subnets, wanted = append(peer.Subnets, s.prefix), append(wanted, encryptedRoute(link, s))
	}
	return wanted, errors.Join(append(errs, e.device.SetPeers(peers))...)
}

// encryptedRoute has a gateway only because isToPeer looks for one. WireGuard chooses the peer by the destination.
func encryptedRoute(link netlink.Link, s remoteSubnet) netlink.Route {
	gateway := netip.MustParseAddr("169.254.1.2")
	if s.prefix.Addr().Is6() {
		gateway = netip.MustParseAddr("fe80::2")
	}
	return tunnelRoute(link, s, gateway)
}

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
