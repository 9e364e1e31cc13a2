package network

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// handshakePoll is how often a node looks for the handshakes that it awaits.
	handshakePoll = 500 * time.Millisecond
	// overlayLinger is how long the overlay still takes packets after a pair has changed over, because the peer does so a moment later.
	overlayLinger = 5 * time.Second
)

// changeover moves the pairs that exchange plain pod traffic to WireGuard, each after its first handshake.
type changeover struct {
	// awaited is the result of awaitedPeer.
	awaited atomic.Pointer[string]
	// trial is the one whose peers SetPeers has received, and passed is the result of PassedTrial.
	trial       string
	passed      atomic.Pointer[string]
	lingerUntil time.Time
	// wake asks for another look soon.
	wake chan struct{}
}

// SetEncryption sets the cluster's setting and the value of nodenet.TrialAnnotation. They take effect with the next SetPeers,
// whose peers must be at least as recent.
func (n *Network) SetEncryption(setting nodenet.Encryption, trial string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	e := n.peering.encryption
	if e.setting != setting || e.trial != trial {
		e.setting = setting
		e.trial = trial
		n.peering.routes = routes{}
	}
}

// PassedTrial returns the value of this node's nodenet.TrialPassedAnnotation.
func (n *Network) PassedTrial() string { return ptr.Deref(n.peering.changeover.passed.Load(), "") }

// needsHandshake reports whether a subnet has to use a plain route until WireGuard is known to work with its peer.
func (rs routes) needsHandshake(s remoteSubnet, needed need) bool {
	route := rs.have[routeKey{unix.RT_TABLE_MAIN, s.prefix}]
	isEncrypted := route.Gw.Equal(encryptedGateways.For(s.prefix.Addr()).AsSlice())
	switch needed {
	case onTrial:
		return !isEncrypted
	case afterHandshake:
		return isToPeer(route) && !isEncrypted
	}
	return false
}

// handshakes returns a function that reports whether WireGuard works with a peer. It asks the device at most once. If that fails, no
// peer changes over in this pass.
func (e *encryption) handshakes() func(*Peer) bool {
	connected := sync.OnceValue(func() map[wireguard.Key]bool {
		keys, _ := e.device.Connected()
		return keys
	})
	return func(p *Peer) bool {
		id, err := p.identity()
		return err == nil && connected()[id.PublicKey]
	}
}

func (c *changeover) isLingering() bool { return time.Now().Before(c.lingerUntil) }

// note records the subnets that still await a handshake, and reports whether awaitedPeer or PassedTrial has changed. wasLingering
// is what the pass has acted on.
func (c *changeover) note(pending []remoteSubnet, wasLingering bool) (changed bool) {
	var first string
	for _, s := range pending {
		if first == "" || s.peer.Node < first {
			first = s.peer.Node
		}
	}
	var passed string
	if len(pending) == 0 {
		passed = c.trial
	}
	changed = first != c.awaitedPeer() || passed != ptr.Deref(c.passed.Load(), "")
	c.awaited.Store(&first)
	c.passed.Store(&passed)
	if len(pending) > 0 || wasLingering {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
	return changed
}

// awaitedPeer returns the first of the peers whose handshakes are missing, or "". It needs no lock.
func (c *changeover) awaitedPeer() string { return ptr.Deref(c.awaited.Load(), "") }

// finishChangeovers repeats the choice of paths while a changeover is under way, until ctx is canceled.
func (n *Network) finishChangeovers(ctx context.Context) {
	for {
		select {
		case <-n.peering.changeover.wake:
		case <-ctx.Done():
			return
		}
		if sleep.For(ctx, handshakePoll) {
			n.choosePathsAgain()
		}
	}
}
