package silence

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

const (
	minAnswerDelay = 200 * time.Millisecond
	maxAnswerDelay = time.Second
)

// State is what the agent knows about another node. The zero value is a healthy node nearby.
type State struct {
	// Lost means that the cluster has marked the Node as lost. Its pods may still be serving.
	Lost bool
	// Silent means that the node's kernel does not answer probes.
	Silent bool
	// Unreachable means that it has been silent for a whole round of probes.
	Unreachable bool
	// RoundTrip is zero unless the node is so distant that it affects AnswerDelay.
	RoundTrip time.Duration
}

// IsLastChoice reports whether new clients should go to other nodes if they can.
func (s State) IsLastChoice() bool { return s.Lost || s.Silent }

// IsDead reports whether both the cluster and the probes say that the node is gone, in whichever order they have found out.
func (s State) IsDead() bool { return s.Lost && s.Unreachable }

// MayBeDead reports whether at least one of the two says so.
func (s State) MayBeDead() bool { return s.Lost || s.Unreachable }

// AnswerDelay returns the time after which the answer to a packet is overdue.
func (s State) AnswerDelay() time.Duration {
	return min(max(2*s.RoundTrip, minAnswerDelay), maxAnswerDelay)
}

// Range gives a value to a range of addresses.
type Range[T any] struct {
	Prefix netip.Prefix
	Value  T
}

// lookUp returns the value of an address, or the zero value. The ranges are sorted by their first addresses.
func lookUp[T any](ranges []Range[T], addr netip.Addr) (value T) {
	i, isFirst := slices.BinarySearchFunc(ranges, addr, func(r Range[T], addr netip.Addr) int { return r.Prefix.Addr().Compare(addr) })
	if !isFirst {
		i--
	}
	if i >= 0 && ranges[i].Prefix.Contains(addr) {
		return ranges[i].Value
	}
	return value
}

// Nodes lists the addresses of the nodes whose State is not zero, so it is usually empty. It is sorted and immutable.
type Nodes []Range[State]

// Of returns the state of the node that has an address, or that runs the pod with that address.
func (n Nodes) Of(addr netip.Addr) State {
	if len(n) == 0 {
		return State{}
	}
	return lookUp(n, addr)
}

// AnyMayBeDead reports whether any node may be dead.
func (n Nodes) AnyMayBeDead() bool {
	return slices.ContainsFunc(n, func(r Range[State]) bool { return r.Value.MayBeDead() })
}

// Latest holds the current Nodes for readers that must not wait for a lock. Create it with NewLatest.
type Latest struct{ current atomic.Pointer[version] }

type version struct {
	nodes    Nodes
	replaced chan struct{}
}

// NewLatest returns a Latest in which all nodes are healthy.
func NewLatest() *Latest {
	l := new(Latest)
	l.current.Store(&version{replaced: make(chan struct{})})
	return l
}

// Set replaces the nodes.
func (l *Latest) Set(nodes Nodes) {
	old := l.current.Swap(&version{nodes: nodes, replaced: make(chan struct{})})
	close(old.replaced)
}

// Get returns the nodes, and a channel that is closed when they are replaced.
func (l *Latest) Get() (nodes Nodes, replaced <-chan struct{}) {
	v := l.current.Load()
	return v.nodes, v.replaced
}

// Of returns the current state of an address's node.
func (l *Latest) Of(addr netip.Addr) State { return l.current.Load().nodes.Of(addr) }
