package network

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/contract/nodenet"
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
	awaited     atomic.Pointer[string]
	lingerUntil time.Time
	// wake asks for another look soon.
	wake chan struct{}
}

// SetEncryption sets the cluster's setting, which takes effect with the next SetPeers.
func (n *Network) SetEncryption(setting nodenet.Encryption) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.peering.encryption.setting != setting {
		n.peering.encryption.setting = setting
		n.peering.routes = routes{}
	}
}

// hasPlainRoute reports whether the kernel routes a subnet to a peer, but not through WireGuard.
func (rs routes) hasPlainRoute(s remoteSubnet) bool {
	route := rs.have[routeKey{unix.RT_TABLE_MAIN, s.prefix}]
	return isToPeer(route) && !route.Gw.Equal(encryptedGateways.For(s.prefix.Addr()).AsSlice())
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

// note records the subnets that still await a handshake, and reports whether awaitedPeer has changed. wasLingering is what the pass has
// acted on.
func (c *changeover) note(pending []remoteSubnet, wasLingering bool) (changed bool) {
	var first string
	for _, s := range pending {
		if first == "" || s.peer.Node < first {
			first = s.peer.Node
		}
	}
	changed = first != c.awaitedPeer()
	c.awaited.Store(&first)
	if len(pending) > 0 || wasLingering {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
	return changed
}

// awaitedPeer returns the first of the peers whose handshakes are missing, or "". It needs no lock.
func (c *changeover) awaitedPeer() string {
	if node := c.awaited.Load(); node != nil {
		return *node
	}
	return ""
}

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
