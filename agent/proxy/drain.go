package proxy

import (
	"context"
	"time"
)

// Drain waits until the proxy relays nothing, or until ctx ends. The caller keeps new connections away. The first
// pause lets the handshakes under way finish.
func (p *Proxy) Drain(ctx context.Context) {
	for {
		select {
		case <-time.After(2 * tick):
		case <-ctx.Done():
			return
		}
		if p.limiter.active.Load() == 0 {
			return
		}
	}
}
