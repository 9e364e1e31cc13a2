package proxy

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/rawip"
)

// listen starts the TCP loops and the UDP relays. It removes the sockets that it uses from h. If it fails, the caller must
// close p to release what was already opened.
func listen(ctx context.Context, p *Proxy, h *Handover) error {
	for range p.cfg.Loops {
		l, err := newLoop(&p.dataPath)
		if err != nil {
			return err
		}
		p.loops = append(p.loops, l)
	}
	queries := p.newHandlers(ctx, maxQueries)
	for _, ip := range p.cfg.NodeIPs {
		addr, err := listenTCP(p, listenAddrs.For(ip), h)
		if err != nil {
			return fmt.Errorf("listen for TCP: %w", err)
		}
		relay, err := listenUDP(p, listenAddrs.For(ip), h)
		if err != nil {
			return fmt.Errorf("listen for UDP: %w", err)
		}
		relay.queries = queries
		p.relays = append(p.relays, relay)
		p.listeners = append(p.listeners, destination{tcp, addr}, destination{udp, relay.socket.addr})
		if err := p.cfg.Interceptor.SetListeners(addr, relay.socket.addr); err != nil {
			return err
		}
	}

	if err := p.handshakes.open(&p.cfg); err != nil {
		p.log.Warn("Services will accept connections even when no backend is listening; "+
			"load the kernel modules nft_log and nfnetlink_log", "error", err)
	} else {
		if err := p.loops[0].addHandshakes(); err != nil {
			return err
		}
		p.table.holds.held = map[netip.AddrPort]bool{}
	}
	p.tasks.Go(func() { p.followListening(ctx) })

	for i, c := range h.Conns {
		adoptConn(p.loops[i%len(p.loops)], c, p.statsFor(c.Service)) // resets a connection that it cannot watch
	}
	p.loops[0].waiting = h.Clients
	h.Clients = nil
	h.Conns = nil

	for _, l := range p.loops {
		p.tasks.Go(func() { l.run(ctx) })
	}
	for _, u := range p.relays {
		p.tasks.Go(func() { u.run(ctx) })
	}
	return nil
}

func (h *Handover) takeListener(proto protocol, ip netip.Addr) (l handedListener, ok bool) {
	i := slices.IndexFunc(h.Listeners, func(l handedListener) bool { return l.Protocol == proto && l.Addr.Addr() == ip })
	if i >= 0 {
		l = h.Listeners[i]
		h.Listeners = slices.Delete(h.Listeners, i, i+1)
	}
	return l, i >= 0
}

// listenTCP gives each loop at least one listener, all on the same port. If the previous proxy had more loops, its extra
// listeners are spread over this proxy's loops. If it fails, the caller must close p to release the listeners that were
// already added.
func listenTCP(p *Proxy, ip netip.Addr, h *Handover) (addr netip.AddrPort, err error) {
	addr = netip.AddrPortFrom(ip, 0)
	for i := 0; ; i++ {
		l, inherited := h.takeListener(tcp, ip)
		if !inherited && i >= len(p.loops) {
			return addr, nil
		}
		if !inherited {
			// Accepted sockets inherit the options.
			options := append([]rawip.Option{reuseAddr, reusePort, noDelay}, keepAlive...)
			if l.FD, l.Addr, err = openBound(&p.cfg, addr, unix.SOCK_STREAM, tcp, options...); err != nil {
				return addr, err
			}
		}
		listenErr := unix.Listen(l.FD, math.MaxUint16)
		// Add the socket even if Listen failed, because only a loop's sockets are closed when the proxy stops.
		addErr := p.loops[i%len(p.loops)].addListener(l.FD)
		if err := errors.Join(listenErr, addErr); err != nil {
			return addr, err
		}
		addr = l.Addr
	}
}

// listenUDP creates the relay for an address, with the listener and the sessions from h if there are any. If it fails, it
// leaves no listener open, and the sessions stay in h.
func listenUDP(p *Proxy, ip netip.Addr, h *Handover) (u *udpRelay, err error) {
	l, inherited := h.takeListener(udp, ip)
	if !inherited {
		if l.FD, l.Addr, err = openDatagramListener(&p.cfg, ip); err != nil {
			return nil, err
		}
	}
	u = &udpRelay{dataPath: &p.dataPath, sessions: map[sessionKey]*session{}}
	if u.socket, err = newDatagramSocket(&p.cfg, l.FD, l.Addr); err != nil {
		return nil, err
	}
	sessions := take(&h.Sessions, func(s handedSession) bool { return s.To.Addr().Is4() == ip.Is4() })
	for _, s := range sessions {
		adoptSession(u, s, p.statsFor(s.Service))
	}
	u.unanswered = take(&h.Queries, func(q handedQuery) bool { return q.To == p.cfg.DNSAddr && q.To.Addr().Is4() == ip.Is4() })
	return u, nil
}
