package network

import (
	"context"
	"sync"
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
	// handshakeOverdue allows for a few attempts, which WireGuard makes every 5 s.
	handshakeOverdue = 20 * time.Second
)

// changeover moves the pairs that exchange plain pod traffic to WireGuard, each after its first handshake.
type changeover struct {
	// pending has the time since which each peer's handshake has been awaited.
	pending     map[string]time.Time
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

// note records the subnets that still await a handshake. wasLingering is what the pass has acted on.
func (c *changeover) note(pending []remoteSubnet, wasLingering bool) {
	since := map[string]time.Time{}
	for _, s := range pending {
		since[s.peer.Node] = c.pending[s.peer.Node]
		if since[s.peer.Node].IsZero() {
			since[s.peer.Node] = time.Now()
		}
	}
	c.pending = since
	if len(pending) > 0 || wasLingering {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

// overdue returns the first of the peers whose handshakes are overdue, or "".
func (c *changeover) overdue() (node string) {
	for name, since := range c.pending {
		if time.Since(since) > handshakeOverdue && (node == "" || name < node) {
			node = name
		}
	}
	return node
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
