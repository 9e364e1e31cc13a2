package network

import (
	"slices"
	"strings"
)

// Two nodes of which neither has a public endpoint cannot connect if one of them is an outside node. Both then route each other's
// subnets as if those belonged to a third node, the relay, whose kernel forwards the packets like any others.

// maxRelayCandidates bounds the nodes that a node checks because they could be its relay.
const maxRelayCandidates = 3

// needsRelay reports whether this node and a peer cannot connect.
func (e *encryption) needsRelay(p *Peer) bool {
	return e.isOutsidePair(p) && !e.cfg.PublicEndpoint.IsValid() && !p.publicEndpoint().IsValid()
}

// relayCandidates returns the first ready peers with a public endpoint. The nodes of servers come first, because the relay can read
// the traffic, and any node can claim an endpoint. All nodes that need a relay get the same list, because their peers are sorted,
// and none of them is a candidate itself.
func relayCandidates(peers []Peer) []Peer {
	var servers, others []Peer
	for _, p := range peers {
		switch {
		case p.Offer == "" || p.IsDown || !p.publicEndpoint().IsValid():
		case p.HasServer:
			servers = append(servers, p)
		default:
			others = append(others, p)
		}
	}
	all := slices.Concat(servers, others)
	return all[:min(len(all), maxRelayCandidates)]
}

// chooseRelay returns the first candidate that answers both nodes of a pair, or else the first one. ours and theirs are in the format
// of nodenet.SilentRelaysAnnotation. If a relay fails for both, they agree without a server, which may well be that relay.
func chooseRelay(candidates []Peer, ours, theirs string) *Peer {
	silent := strings.Split(ours+","+theirs, ",")
	answering := slices.IndexFunc(candidates, func(p Peer) bool { return !slices.Contains(silent, p.Node) })
	return &candidates[max(answering, 0)]
}

// SilentRelays returns the value of this node's nodenet.SilentRelaysAnnotation.
func (n *Network) SilentRelays() string { return n.pathReport.Load().silentRelays }

// through returns the subnet as one of the relay's.
func (s remoteSubnet) through(relay *Peer) remoteSubnet {
	s.peer = relay
	s.nodeIP = relay.NodeIPs.For(s.local.nodeIP)
	return s
}
