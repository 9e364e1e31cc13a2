package proxy

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// holdUpdateInterval limits the rate of nftables transactions that clients can trigger.
const holdUpdateInterval = 100 * time.Millisecond

// holds keeps the kernel's set of held destinations in step with the routes.
type holds struct {
	held map[netip.AddrPort]bool // nil while nothing can be held. Proxy.updating guards it.

	mu    sync.Mutex
	stale []netip.AddrPort
	wake  chan struct{}
}

// unconfirmed reports whether a route has TCP backends, of which none is known to listen. r may be nil.
func (r *route) unconfirmed() bool {
	return r != nil && r.listening != nil && r.listening.Load() == nil
}

// holdsHandshakes reports whether a client's handshake waits for the backend's. One open port says nothing about the others, so a
// route with all ports always holds them, unless its app may sleep. r may be nil.
func (r *route) holdsHandshakes() bool {
	if !r.hasAllPorts() {
		return r.unconfirmed()
	}
	return r.intercepted() && (!r.holdsClients() || r.sleep.mark.IsReplacing())
}

// inheritListening carries the confirmed backend over from the old route, if r still has that backend. r must not be in
// the table yet, and old may be nil.
func (r *route) inheritListening(old *route) {
	if r.to.protocol != tcp || len(r.backends)+len(r.inside) == 0 || r.holdsClients() || r.hasAllPorts() {
		return
	}
	r.listening = &atomic.Pointer[netip.AddrPort]{}
	if old == nil || old.listening == nil {
		return
	}
	if backend := old.listening.Load(); backend != nil && (contains(r.backends, *backend) || contains(r.inside, *backend)) {
		r.listening.Store(backend)
	}
}

// noteListening records a backend that has accepted a connection, or nil after all backends have failed.
func (h *holds) noteListening(r *route, backend *netip.AddrPort) {
	if r.listening == nil {
		return
	}
	previous := r.listening.Swap(backend)
	wasConfirmed := previous != nil
	isConfirmed := backend != nil
	if wasConfirmed == isConfirmed {
		return
	}
	h.mu.Lock()
	h.stale = append(h.stale, r.to.addr)
	h.mu.Unlock()
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// updateHolds adds these destinations to the kernel's held set or removes them, depending on their routes.
// A port on all addresses is held only on the node's InternalIP.
func (t *table) updateHolds(addrs []netip.AddrPort) error {
	held := t.holds.held
	if held == nil {
		return nil
	}
	var add, remove []netip.AddrPort
	for _, addr := range addrs {
		if addr.Addr().IsUnspecified() {
			addr = netip.AddrPortFrom(t.cfg.NodeIPs.For(addr.Addr()), addr.Port())
		}
		r := t.find(destination{tcp, addr})
		belongsToAllPorts := r.hasAllPorts() && r.to.addr != addr // which have their own element
		shouldHold := r.holdsHandshakes() && !belongsToAllPorts
		switch {
		case shouldHold && !held[addr]:
			held[addr] = true
			add = append(add, addr)
		case !shouldHold && held[addr]:
			delete(held, addr)
			remove = append(remove, addr)
		}
	}
	return t.cfg.Holder.Hold(add, remove)
}

// followListening updates the kernel's held set in the background as the loops confirm backends or see them fail.
func (p *Proxy) followListening(ctx context.Context) {
	h := &p.table.holds
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		}
		h.mu.Lock()
		stale := h.stale
		h.stale = nil
		h.mu.Unlock()
		p.updating.Lock()
		p.report(p.table.updateHolds(stale))
		p.updating.Unlock()
		sleep.For(ctx, holdUpdateInterval)
	}
}

// stopHolding lets the kernel complete all handshakes, so that clients can wait for the next proxy.
func (p *Proxy) stopHolding() {
	p.updating.Lock()
	defer p.updating.Unlock()
	if h := &p.table.holds; h.held != nil {
		p.report(p.cfg.Holder.Hold(nil, slices.Collect(maps.Keys(h.held))))
		h.held = nil
	}
}
