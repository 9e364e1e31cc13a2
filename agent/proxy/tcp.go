package proxy

import (
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	// The first round of dials is short, because another backend may be well. The second bridges two lost packets.
	firstDial  = time.Second
	secondDial = 4 * time.Second
	// dialTotal bounds how long a client waits for any backend.
	dialTotal = 15 * time.Second
	// tunnelTimeout bounds the wait for a tunnel's header, and for the exit's answer. The exit dials one round.
	tunnelTimeout = 5 * time.Second
	// keepAliveAfter spares short connections the system calls for the backend's keep-alive.
	keepAliveAfter = time.Second
)

type connState uint8

const (
	awaitingHeader connState = iota // at the exit of a tunnel
	connecting
	awaitingExit // at the entry of a tunnel
	relaying
	closed
)

// conn is a client's connection and the connection to its backend. It belongs to one loop.
type conn struct {
	client, backend socket
	stats           *stats
	attempt         *attempt // nil once the connection is relayed
	deadline        time.Duration
	state           connState
	queued          bool // in loop.unfinished
}

// attempt is the search for a backend. The client's bytes stay in the kernel meanwhile.
type attempt struct {
	picker picker
	flow
	synAck      *segment    // nil unless the client's handshake is held
	backend     destination // the last that was tried
	exit        *exit       // nil for a direct dial
	header      []byte
	began       time.Duration
	secondRound bool
	timedOut    bool
}

// admit takes an accepted socket. Its local address is the address that the client dialled.
func (l *loop) admit(fd int, from netip.AddrPort) {
	to, err := localAddr(fd)
	if c := l.handshakes.take(flow{from, to}); c != nil {
		c.client.fd, l.timed[c] = fd, struct{}{}
		if l.watch(&c.backend) != nil {
			l.finish(c, true)
			return
		}
		l.beginRelay(c)
		return
	}
	r := l.table.find(destination{tcp, to})
	client, ok := l.cfg.clientOf(from, to)
	ok = ok && err == nil && r != nil && (r.kind != tunnelRoute || l.tunnels.isEntry(from.Addr()))
	if ok && r.kind == localRoute && l.holdsLocal.Load() && len(l.waiting) < maxWaiting {
		resetOnClose(fd)
		l.waiting = append(l.waiting, handedClient{fd, from})
		return
	}
	if ok && r.serve != nil {
		file := os.NewFile(uintptr(fd), "client")
		defer file.Close()
		if c, err := net.FileConn(file); err == nil {
			r.serve(c)
		}
		return
	}
	if !ok || !l.limiter.acquire(r.stats) {
		resetOnClose(fd)
		closeFD(fd)
		return
	}
	c := l.newConn(r, fd, flow{from, to})
	if r.kind != tunnelRoute {
		c.attempt.picker = newPicker(&l.cfg, r, client)
		l.dialNext(c)
	} else if l.watch(&c.client) != nil {
		l.finish(c, true)
	}
}

func (l *loop) newConn(r *route, client int, f flow) *conn {
	c := &conn{stats: r.stats, attempt: &attempt{flow: f, began: l.now}, deadline: l.now + tunnelTimeout}
	c.client, c.backend = socket{conn: c, fd: client, readable: true, writable: true}, socket{conn: c, fd: -1}
	l.timed[c] = struct{}{}
	return c
}

// readHeader begins a connection at the exit of a tunnel.
func (l *loop) readHeader(c *conn) {
	a := c.attempt
	var buf [headerSize]byte
	n, err := recv(c.client.fd, buf[len(a.header):])
	a.header = append(a.header, buf[len(a.header):][:n]...)
	if err == unix.EAGAIN || n > 0 && len(a.header) < headerSize {
		return
	}
	switch client, r := l.tunnels.verify(tcp, a.from, a.header); {
	case r == nil:
		c.stats.failures[denied].Add(1)
		l.finish(c, true)
	case len(r.backends) == 0:
		_, _ = send(c.client.fd, []byte{backendRefused})
		l.finish(c, false)
	default:
		a.picker = newPicker(&l.cfg, r, client)
		l.dialNext(c)
	}
}

// dialNext dials the next backend, or refuses the client.
func (l *loop) dialNext(c *conn) {
	a := c.attempt
	for l.now-a.began < dialTotal {
		if addr, ok := a.picker.next(&l.cfg, &l.failures, l.now); ok {
			a.backend = destination{tcp, addr}
			if e := l.tunnels.exitFor(a.picker.client, a.backend); e != nil && l.dial(c, e) || l.dial(c, nil) {
				return
			}
			l.noteFailure(c.stats, a.backend)
			continue
		}
		// A second round is for slow backends, and for backends that have come meanwhile.
		r := l.table.find(destination{tcp, a.to})
		if a.secondRound || r == nil || r.stats != c.stats || r.kind == tunnelRoute || r == a.picker.route && !a.timedOut {
			break
		}
		a.picker = newPicker(&l.cfg, r, a.picker.client)
		a.secondRound = true
	}
	l.noteRefusal(&a.picker, a.backend.addr.IsValid())
	if a.backend.addr.IsValid() {
		l.table.holds.noteListening(a.picker.route, nil)
	}
	if a.synAck != nil {
		l.refuseHandshake(c)
	}
	isExit := a.picker.route.kind == tunnelRoute
	if isExit {
		_, _ = send(c.client.fd, []byte{backendRefused})
	}
	l.finish(c, !isExit)
}

// dial begins a connection to the attempt's backend, through the exit unless that is nil.
func (l *loop) dial(c *conn, e *exit) bool {
	a := c.attempt
	var err error
	a.exit = e
	if e != nil {
		c.backend.fd, a.header, err = l.tunnels.dial(e, a.picker.client, a.backend.addr)
	} else {
		c.backend.fd, err = l.dialer.dial(a.picker.client, a.backend)
	}
	if err != nil || l.watch(&c.backend) != nil {
		l.closeSocket(&c.backend, true)
		return false
	}
	c.state = connecting
	c.deadline = l.now + firstDial
	if a.secondRound {
		c.deadline = l.now + secondDial
	}
	return true
}

// continueDial takes an event of the backend's socket before the connection is relayed.
func (l *loop) continueDial(c *conn) {
	a := c.attempt
	s := &c.backend
	switch {
	case c.state == awaitingExit:
		var answer [1]byte
		switch n, err := recv(s.fd, answer[:]); {
		case err == unix.EAGAIN:
		case n == 0:
			l.redial(c)
		case answer[0] == backendAccepted:
			l.establish(c)
		default:
			a.exit = nil // the tunnel is well
			l.redial(c)
		}
	case s.broken && (a.exit != nil || !hasInput(s.fd)): // a backend may say why it resets
		l.redial(c)
	case a.exit == nil:
		l.establish(c)
	default:
		c.state = awaitingExit
		c.deadline = l.now + tunnelTimeout
		if n, _ := send(s.fd, a.header); n < headerSize {
			l.redial(c)
		}
	}
}

func hasInput(fd int) bool {
	n, err := unix.IoctlGetUint32(fd, unix.SIOCINQ)
	return err == nil && n > 0
}

// redial follows a failed dial. If a tunnel has failed, the same backend is dialled directly.
func (l *loop) redial(c *conn) {
	l.closeSocket(&c.backend, true)
	if e := c.attempt.exit; e != nil {
		l.tunnels.setUp(e, false)
		if l.dial(c, nil) {
			return
		}
	}
	l.noteFailure(c.stats, c.attempt.backend)
	l.dialNext(c)
}

func (l *loop) establish(c *conn) {
	a := c.attempt
	switch r := a.picker.route; {
	case r.kind == tunnelRoute:
		c.backend.pending = []byte{backendAccepted}
	case r.unconfirmed():
		backend := a.backend.addr
		l.table.holds.noteListening(r, &backend)
	}
	c.stats.connected(l.now - a.began)
	if a.synAck != nil {
		l.completeHandshake(c)
	} else {
		l.beginRelay(c)
	}
}

func (l *loop) beginRelay(c *conn) {
	c.state = relaying
	c.attempt = nil
	c.deadline = l.now + keepAliveAfter
	l.relay(c)
	if c.state == closed {
		return
	}
	_ = rawip.SetDescriptorOptions(c.backend.fd, releaseAck) // the backend may be the first to speak
	if l.watch(&c.client) != nil {
		l.finish(c, true)
	}
}

func (l *loop) expire(c *conn) {
	switch c.state {
	case relaying:
		_ = rawip.SetDescriptorOptions(c.backend.fd, keepAlive...)
		delete(l.timed, c)
	case awaitingHeader:
		l.finish(c, true)
	default:
		c.attempt.timedOut = true
		l.redial(c)
	}
}

// relay gives both directions a turn.
func (l *loop) relay(c *conn) {
	client := &c.client
	backend := &c.backend
	up := l.copier.copy(client, backend, &c.stats.toBackend)
	down := l.copier.copy(backend, client, &c.stats.toClient)
	switch {
	case up || down:
		if !c.queued {
			c.queued, l.unfinished = true, append(l.unfinished, c)
		}
	case client.ended && backend.ended:
		l.finish(c, false)
	case client.broken || backend.broken:
		l.finish(c, true)
	}
}

func (l *loop) finish(c *conn, reset bool) {
	c.state = closed
	delete(l.timed, c)
	l.limiter.release(c.stats)
	l.closeSocket(&c.client, reset)
	l.closeSocket(&c.backend, reset)
}
