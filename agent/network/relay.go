package network

// Two nodes of which neither has a public endpoint cannot connect if one of them is an outside node. Both then route each other's
// subnets as if those belonged to a third node, the relay, whose kernel forwards the packets like any others.

// needsRelay reports whether this node and a peer cannot connect.
func (e *encryption) needsRelay(p *Peer) bool {
	return e.isOutsidePair(p) && !e.cfg.PublicEndpoint.IsValid() && !p.publicEndpoint().IsValid()
}

// chooseRelay returns the first ready peer with a public endpoint, or nil. It prefers the node of a server, because the relay can read
// the traffic, and any node can claim an endpoint. All nodes that need a relay choose the same one, because their peers are sorted,
// and none of them is a candidate itself.
func chooseRelay(peers []Peer) (relay *Peer) {
	for _, p := range peers {
		isBetter := relay == nil || p.HasServer && !relay.HasServer
		if isBetter && p.Offer != "" && !p.IsDown && p.publicEndpoint().IsValid() {
			relay = &p
		}
	}
	return relay
}

// through returns the subnet as one of the relay's.
func (s remoteSubnet) through(relay *Peer) remoteSubnet {
	s.peer = relay
	s.nodeIP = relay.NodeIPs.For(s.local.nodeIP)
	return s
}
