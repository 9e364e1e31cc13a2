package network

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

const (
	probeTick     = 500 * time.Millisecond
	probeRetry    = 5 * time.Second  // for a peer that did not answer
	probeInterval = 30 * time.Second // for a peer with a result
	// probeFailures is how many probes in a row must fail. Together they outlast the repair of a peer's routes.
	probeFailures = 5
	probesPerTick = 32
)

// probeKind is the last byte of a probe's ICMP echo message. The values are on the wire between agents.
type probeKind byte

const (
	// probeTest comes from a pod address. The peer's kernel answers it.
	probeTest probeKind = 1
	// probeAskDirect and probeAskOverlay come from the node's address, and say how the sender routes to the peer.
	probeAskDirect  probeKind = 2
	probeAskOverlay probeKind = 3
	// probeAnswer comes from the peer's agent, and says that the peer has a route to the asking node's pods.
	probeAnswer probeKind = 4
)

// prober detects the peers for which the network drops packets with pod addresses of one family. A probe fails only if
// the peer's agent answers while the test gets no reply. A peer that is completely silent keeps its last result. Its
// methods may be called concurrently.
type prober struct {
	mu    sync.Mutex
	peers map[netip.Addr]*probeState // guarded by mu
}

type probeState struct {
	node     string
	filtered bool
	pending  bool // the last probe has no result
	failures int
	due      time.Time
}

func (pr *prober) setPeers(peers []remoteSubnet) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	next := make(map[netip.Addr]*probeState, len(peers))
	for _, p := range peers {
		next[p.nodeIP] = pr.peers[p.nodeIP]
		if next[p.nodeIP] == nil {
			next[p.nodeIP] = &probeState{node: p.peer.Node}
		}
	}
	pr.peers = next
}

func (pr *prober) assumeFiltered(p remoteSubnet) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.peers[p.nodeIP] = &probeState{node: p.peer.Node, filtered: true}
}

func (pr *prober) isFiltered(p remoteSubnet) bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	s := pr.peers[p.nodeIP]
	return s != nil && s.filtered
}

// run probes until ctx ends. It calls changed when the result for a peer has changed.
func (pr *prober) run(ctx context.Context, socket *probeSocket, changed func(node string, filtered bool)) {
	for ctx.Err() == nil {
		pr.sendDue(socket.send, time.Now())
		for from, kind := range socket.receive(time.Now().Add(probeTick)) {
			if s, flipped := pr.handle(socket.send, from, kind, time.Now()); flipped {
				changed(s.node, s.filtered)
			}
		}
	}
}

func (pr *prober) sendDue(send func(netip.Addr, probeKind), now time.Time) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	sent := 0
	for addr, s := range pr.peers {
		if s.due.After(now) {
			continue
		}
		s.pending = true
		s.due = now.Add(probeRetry)
		send(addr, probeTest)
		if s.filtered {
			send(addr, probeAskOverlay)
		} else {
			send(addr, probeAskDirect)
		}
		sent++
		if sent == probesPerTick {
			return
		}
	}
}

// handle processes one message from a peer. It returns the peer's new state, and whether the result has flipped.
func (pr *prober) handle(send func(netip.Addr, probeKind), from netip.Addr, kind probeKind, now time.Time) (_ probeState, flipped bool) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	s := pr.peers[from]
	if s == nil {
		return probeState{}, false
	}
	before := s.filtered
	switch {
	case kind == probeTest:
		*s = probeState{node: s.node, due: now.Add(probeInterval)}
	case kind == probeAnswer && s.pending:
		s.pending = false
		s.due = now
		s.failures++
		if s.filtered || s.failures >= probeFailures {
			s.filtered = true
			s.due = now.Add(probeInterval)
		}
	case kind == probeAskDirect || kind == probeAskOverlay:
		send(from, probeAnswer)
		peerUsesOverlay := kind == probeAskOverlay
		if s.pending || s.filtered != peerUsesOverlay {
			s.due = now
		}
	}
	return *s, s.filtered != before
}
