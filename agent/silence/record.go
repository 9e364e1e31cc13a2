package silence

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/dualstack"
)

// Config connects a Record with the agent. All fields are required.
type Config struct {
	// Node is the name of the agent's own node, which is never recorded.
	Node string
	// Probe reports whether the kernel that has an address answers before ctx is done. See Prober.
	Probe func(ctx context.Context, addr netip.Addr) bool
	Log   *slog.Logger
}

// Record keeps the state of the other nodes. Create it with New, and release it with Close.
type Record struct {
	cfg      Config
	latest   *Latest
	ctx      context.Context
	cancel   context.CancelFunc
	watchers sync.WaitGroup

	mu     sync.Mutex
	peers  map[peerKey]*peer
	ranges []Range[*peer] // sorted
}

// peerKey includes the address, so that a node that gets another subnet starts afresh.
type peerKey struct {
	name string
	addr netip.Addr // the node's own address in the pod network, which is probed
}

// peer is another node. Record.mu guards the fields that change.
type peer struct {
	peerKey
	state       State
	stopWatcher context.CancelFunc // nil while the node is not probed
}

// New returns a record in which all nodes are healthy.
func New(cfg Config) *Record {
	r := &Record{cfg: cfg, latest: NewLatest()}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close stops all probes and waits for them.
func (r *Record) Close() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.watchers.Wait()
}

// Follow calls apply with the current nodes, and again after they have changed, until ctx is done.
func (r *Record) Follow(ctx context.Context, apply func(Nodes)) {
	for {
		nodes, replaced := r.latest.Get()
		apply(nodes)
		select {
		case <-replaced:
		case <-ctx.Done():
			return
		}
	}
}

// SetNodes replaces the list of the cluster's nodes.
func (r *Record) SetNodes(nodes []*corev1.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.peers
	r.peers = map[peerKey]*peer{}
	r.ranges = nil
	for _, n := range nodes {
		addrs := nodenet.TunnelAddrs(n)
		if n.Name == r.cfg.Node || len(addrs) == 0 {
			continue
		}
		key := peerKey{n.Name, addrs[0]}
		p := old[key]
		delete(old, key)
		if p == nil {
			p = &peer{peerKey: key}
		}
		r.peers[key] = p
		for _, prefix := range prefixesOf(n) {
			r.ranges = append(r.ranges, Range[*peer]{prefix, p})
		}
		r.setLost(p, fence.Lost(n))
	}
	for _, p := range old {
		p.stopWatching()
	}
	slices.SortFunc(r.ranges, func(a, b Range[*peer]) int { return a.Prefix.Addr().Compare(b.Prefix.Addr()) })
	r.publish()
}

// prefixesOf returns the addresses that a node's pods can have. The cluster address of an outside node is left out, because it
// is never dialed, and a machine in this node's network may have it too.
func prefixesOf(n *corev1.Node) []netip.Prefix {
	prefixes := dualstack.PodSubnets(n)
	if nodenet.IsOutside(n) {
		return prefixes
	}
	for _, addr := range dualstack.NodeAddrs(n) {
		prefixes = append(prefixes, netip.PrefixFrom(addr, addr.BitLen()))
	}
	return prefixes
}

// setLost records the cluster's verdict on a node. The caller holds r.mu.
func (r *Record) setLost(p *peer, isLost bool) {
	if p.state.Lost == isLost {
		return
	}
	p.stopWatching()
	if isLost {
		r.changeState(p, func(s *State) { s.Lost = true })
		r.startWatching(p, (*watcher).watchLost)
	} else {
		p.state = State{RoundTrip: p.state.RoundTrip}
	}
}

// changeState reports whether the change made a difference. The caller holds r.mu.
func (r *Record) changeState(p *peer, change func(*State)) bool {
	old := p.state
	change(&p.state)
	if p.state.IsDead() && !old.IsDead() {
		r.cfg.Log.Warn("a lost node does not respond, so the connections to its pods are being reset", "peer", p.name)
	}
	return p.state != old
}

// Suspect reports that an answer from an address is overdue, which makes the record probe its node. It does not block.
func (r *Record) Suspect(addr netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := lookUp(r.ranges, addr); p != nil && p.stopWatcher == nil {
		r.startWatching(p, (*watcher).watchSuspect)
	}
}

// startWatching runs watch in the background. The caller holds r.mu.
func (r *Record) startWatching(p *peer, watch func(*watcher, context.Context)) {
	if r.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(r.ctx)
	p.stopWatcher = cancel
	w := &watcher{
		probe:     func(ctx context.Context) bool { return r.cfg.Probe(ctx, p.addr) },
		update:    func(change func(*State)) { r.update(ctx, p, change) },
		roundTrip: p.state.RoundTrip,
	}
	r.watchers.Go(func() {
		watch(w, ctx)
		r.mu.Lock()
		defer r.mu.Unlock()
		if ctx.Err() == nil { // otherwise the node may have another watcher by now
			p.stopWatching()
		}
	})
}

func (p *peer) stopWatching() {
	if p.stopWatcher != nil {
		p.stopWatcher()
		p.stopWatcher = nil
	}
}

// update changes a node's state for a watcher, unless that watcher has been stopped.
func (r *Record) update(ctx context.Context, p *peer, change func(*State)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() == nil && r.changeState(p, change) {
		r.publish()
	}
}

// publish passes a change on to the followers. The caller holds r.mu.
func (r *Record) publish() {
	var nodes Nodes
	for _, entry := range r.ranges {
		if state := entry.Value.state; state != (State{}) {
			nodes = append(nodes, Range[State]{entry.Prefix, state})
		}
	}
	if old, _ := r.latest.Get(); !slices.Equal(old, nodes) {
		r.latest.Set(nodes)
	}
}
