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
	// warned holds the peers that have been reported as lacking WireGuard.
	warned map[string]bool
}

// covers reports whether traffic to a peer must be encrypted. If only this node has WireGuard, it warns once about the
// peer.
func (e *encryption) covers(p *Peer) bool {
	const maxWarnings = 10
	if e.device != nil && p.WireGuard == "" && !e.warned[p.Node] && len(e.warned) < maxWarnings {
		e.warned[p.Node] = true
		e.cfg.Warn("PeerNotEncrypted", fmt.Sprintf("Pod traffic to node %s is not encrypted. Start its agent with --wireguard.", p.Node))
	}
	return e.device != nil && p.WireGuard != ""
}

// headers returns how many bytes of a pod's MTU to reserve for WireGuard.
func (e *encryption) headers() int {
	if e.device == nil {
		return 0
	}
	return wireguard.Overhead
}

// ensure creates the WireGuard link. If encryption is off, it removes any leftover link and returns nil.
func (e *encryption) ensure() (netlink.Link, error) {
	if e.device == nil {
		return nil, e.remove()
	}
	up, err := e.node.uplink(e.node.ips[0])
	if err != nil {
		return nil, err
	}
	const minMTUForIPv6 = 1280
	link, err := e.device.Ensure(max(up.Attrs().MTU-wireguard.Overhead, minMTUForIPv6))
	if err != nil {
		return nil, err
	}
	return link, addressTunnel(e.node, link, e.cfg.stacks())
}

// routes configures the device's peers for the subnets, and returns the routes through the device. The caller should
// install these routes even if there is an error, which may concern only some peers. If the link cannot be set up, there
// are no routes. If encryption is off, it only removes any leftover link.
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
		if err != nil {
			errs = append(errs, fmt.Errorf("node %s: annotation %s: %w", s.peer.Node, wireguard.Annotation, err))
			continue
		}
		owner := owners[id.PublicKey]
		switch {
		case owner == "":
			routed, _ := isBehindRouter(id.Endpoint.Addr()) // without a route, the peer may still reach this node
			owners[id.PublicKey] = s.peer.Node
			peers = append(peers, wireguard.Peer{Identity: id, Keepalive: routed})
		case owner != s.peer.Node:
			errs = append(errs, fmt.Errorf("node %s has the WireGuard key of node %s, but keys must be unique; on the first node, delete network/wireguard.key and restart the agent",
				s.peer.Node, owner))
			continue
		}
		peer := &peers[len(peers)-1]
		peer.Subnets = append(peer.Subnets, s.prefix)
		wanted = append(wanted, encryptedRoute(link, s))
	}
	errs = append(errs, e.device.SetPeers(peers))
	return wanted, errors.Join(errs...)
}

// encryptedRoute returns the route to a subnet through WireGuard. The gateway is a placeholder that lets isToPeer
// recognize the route. WireGuard itself chooses the peer by the destination address.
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
