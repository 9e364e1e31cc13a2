package proxy

import (
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	// Dials time out quickly in the first round, because another backend may be healthy. The second round allows for two
	// lost packets.
	firstDialTimeout  = time.Second
	secondDialTimeout = 4 * time.Second
	// totalDialTimeout bounds how long a client waits for any backend.
	totalDialTimeout = 15 * time.Second
	// tunnelTimeout bounds the wait for a tunnel's header, and for the exit's answer. The exit dials one round.
	tunnelTimeout = 5 * time.Second
	// keepAliveAfter delays turning on the backend's keepalive, so that short connections avoid those system calls.
	keepAliveAfter = time.Second
)

type connState uint8

const (
	awaitingHeader connState = iota // at the exit of a tunnel
	connecting
	awaitingExit // at the entry of a tunnel
	parked       // see loop.park
	relaying
	closed
)

// conn is a client's connection and the connection to its backend. It belongs to one loop.
type conn struct {
	client, backend socket
	stats           *stats
	attempt         *attempt   // nil once the connection is relayed or closed
	pod             netip.Addr // the backend's address, once the connection is relayed
	deadline        time.Duration
	vigil           silence.Vigil
	state           connState
	stalledSweeps   uint8
	isAtRest        bool // the last sweep found all data delivered, and nothing has happened since
	queued          bool // in loop.unfinished
	hasTurn         bool // see takeTurn
}

// attempt is the search for a backend. The client's bytes stay in the kernel meanwhile.
type attempt struct {
	picker picker
	flow
	dialing     // the current dial, or the last one
	setAside    []*setAside
	synAck      *segment // nil unless the client's handshake is held
	began       time.Duration
	giveUpAt    time.Duration // zero until the client is first parked
	secondRound bool
	timedOut    bool // in this round
}

// admit handles a newly accepted socket, whose local address is the address that the client dialed. If the connection
// cannot be set up, the client is disconnected.
func (l *loop) admit(fd int, from netip.AddrPort) {
	// If the address cannot be read, no held handshake matches, and the client is rejected below.
	to, err := localAddr(fd)
	if c := l.handshakes.take(flow{from, to}); c != nil {
		// The handshake was held, so the backend is already connected.
		c.client.fd = fd
		l.timed[c] = struct{}{}
		if l.watch(&c.backend) != nil {
			l.finish(c, true)
			return
		}
		l.beginRelay(c)
		return
	}

	r := l.table.find(destination{tcp, to})
	client, ok := l.cfg.clientOf(from, to)
	if !ok || err != nil || r == nil {
		reject(fd)
		return
	}
	if r.kind == tunnelRoute && !l.tunnels.isEntry(from.Addr()) {
		reject(fd)
		return
	}
	if r.kind == localRoute && l.holdsLocal.Load() && len(l.waiting) < maxWaiting {
		resetOnClose(fd)
		l.waiting = append(l.waiting, handedClient{fd, from})
		return
	}
	if r.serve != nil {
		file := os.NewFile(uintptr(fd), "client")
		defer file.Close()
		// FileConn duplicates the descriptor. If that fails, the deferred Close disconnects the client.
		if c, err := net.FileConn(file); err == nil {
			r.serve(c)
		}
		return
	}
	if !l.limiter.acquire(r.stats) {
		reject(fd)
		return
	}

	c := l.newConn(r, fd, flow{from, to})
	if r.kind != tunnelRoute {
		c.attempt.picker = newPicker(&l.cfg, l.currentRoute(r), client, to.Port())
		l.dialNext(c)
	} else if l.watch(&c.client) != nil {
		l.finish(c, true)
	}
}

// reject closes a client's socket with a reset.
func reject(fd int) {
	resetOnClose(fd)
	closeFD(fd)
}

func (l *loop) newConn(r *route, client int, f flow) *conn {
	c := &conn{stats: r.stats, attempt: &attempt{flow: f, began: l.now}, deadline: l.now + tunnelTimeout}
	c.client = socket{conn: c, fd: client, readable: true, writable: true}
	c.backend = socket{conn: c, fd: -1}
	l.timed[c] = struct{}{}
	return c
}

// readHeader begins a connection at the exit of a tunnel.
func (l *loop) readHeader(c *conn) {
	a := c.attempt
	var buf [headerSize]byte
	// After EOF, or any error but EAGAIN, the header stays short. verify then returns no route, which resets the
	// connection.
	n, err := recv(c.client.fd, buf[len(a.header):])
	a.header = append(a.header, buf[len(a.header):][:n]...)
	incomplete := n > 0 && len(a.header) < headerSize
	if err == unix.EAGAIN || incomplete {
		return
	}
	client, r := l.tunnels.verify(tcp, a.from, a.header)
	switch {
	case r == nil:
		c.stats.failures[denied].Add(1)
		l.finish(c, true)
	case len(r.backends) == 0:
		_, _ = send(c.client.fd, []byte{backendRefused}) // best effort; the connection is closed either way
		l.finish(c, false)
	default:
		a.picker = newPicker(&l.cfg, r, client, a.to.Port())
		l.dialNext(c)
	}
}

// dialNext dials the next backend. If none is left or time has run out, it parks or rejects the client.
func (l *loop) dialNext(c *conn) {
	a := c.attempt
	for l.now-a.began < totalDialTimeout {
		if addr, ok := a.picker.next(l.dataPath, l.now); ok {
			a.backend = destination{tcp, addr}
			tunnelExit := l.tunnels.exitFor(a.picker.client, a.backend)
			if tunnelExit != nil && l.dial(c, tunnelExit) {
				return
			}
			if l.dial(c, nil) {
				return
			}
			l.noteFailure(c.stats, a.backend)
			continue
		}
		// All backends have been tried.
		if len(a.setAside) > 0 {
			break
		}
		r := l.table.find(destination{tcp, a.to})
		sameService := r != nil && r.stats == c.stats
		if !sameService || r.kind == tunnelRoute || !a.deservesAnotherRound(r, l.now) {
			break
		}
		a.picker = newPicker(&l.cfg, r, a.picker.client, a.to.Port())
		a.secondRound = true
		a.timedOut = false
	}

	if l.resumeSetAside(c) || l.park(c) {
		return
	}
	l.noteRejection(&a.picker, a.backend.addr.IsValid())
	if a.backend.addr.IsValid() {
		c.stats.refused.Store(true)
		l.table.holds.noteListening(a.picker.route, nil)
	}
	if a.synAck != nil {
		l.refuseHandshake(c)
	}
	isExit := a.picker.route.kind == tunnelRoute
	if isExit {
		_, _ = send(c.client.fd, []byte{backendRefused}) // best effort; the connection is closed either way
	}
	l.finish(c, !isExit)
}

// deservesAnotherRound reports whether to try the backends again. That helps if one of them was merely slow, or if the route has
// changed. The exit of a tunnel always gives up after firstDialTimeout, so it is asked until a direct dial would have ended too.
func (a *attempt) deservesAnotherRound(current *route, now time.Duration) bool {
	if !a.secondRound {
		return a.timedOut || current != a.picker.route
	}
	return a.timedOut && now-a.began < firstDialTimeout+secondDialTimeout
}

// dial starts to connect to the attempt's backend, through the exit unless that is nil. It reports whether the dial is
// under way. If not, the socket is closed and the error is dropped, because the caller goes on with another route or
// backend.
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
	l.expectAnswer(a)
	c.deadline = l.now + l.cfg.firstDialTimeout
	if a.secondRound {
		c.deadline = l.now + secondDialTimeout
	}
	return true
}

// continueDial handles an event on the backend's socket before the connection is relayed. If a broken socket's input cannot
// be queried, it counts as empty.
func (l *loop) continueDial(c *conn) {
	a := c.attempt
	s := &c.backend
	switch {
	case c.state == awaitingExit:
		var answer [1]byte
		n, err := recv(s.fd, answer[:])
		switch {
		case err == unix.EAGAIN:
		case n == 0: // EOF or any other error, so the tunnel has failed
			l.redial(c)
		case answer[0] == backendAccepted:
			l.establish(c)
		default:
			a.exit = nil // the backend failed, not the tunnel
			if l.now-a.askedExitAt >= firstDialTimeout {
				a.timedOut = true
			}
			l.redial(c)
		}
	case s.broken && (a.exit != nil || !hasInput(s.fd)): // relay what a backend sent before it reset, such as an error message
		l.redial(c)
	case a.exit == nil:
		l.establish(c)
	default:
		c.state = awaitingExit
		a.askedExitAt = l.now
		l.expectAnswer(a)
		c.deadline = l.now + tunnelTimeout
		// A failed send shows as a short count, and is treated as a failed tunnel.
		if n, _ := send(s.fd, a.header); n < headerSize {
			l.redial(c)
		}
	}
}

func hasInput(fd int) bool {
	n, err := unix.IoctlGetUint32(fd, unix.SIOCINQ)
	return err == nil && n > 0
}

// redial continues after a failed dial. If a tunnel failed, it dials the same backend directly. Otherwise it tries the
// next one.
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

// establish continues once a backend has accepted the connection.
func (l *loop) establish(c *conn) {
	a := c.attempt
	r := a.picker.route
	l.closeSetAside(a)
	a.picker.settleOn(a.backend.addr)
	switch {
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
	c.pod = c.attempt.backend.addr.Addr()
	l.podConns.add(c, 1)
	c.endAttempt()
	if c.stats.refused.Load() { // a store for every connection would make the loops contend
		c.stats.refused.Store(false)
	}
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

// expire handles a connection whose deadline has passed. For a relayed connection, that only means that it is no longer new.
func (l *loop) expire(c *conn) {
	switch c.state {
	case relaying:
		delete(l.timed, c)
		l.beginWatching(c)
	case awaitingHeader:
		l.finish(c, true)
	case parked: // retryParked handles it, because the ticks are too coarse
	default:
		c.attempt.timedOut = true
		l.redial(c)
	}
}

// relay gives both directions a turn.
func (l *loop) relay(c *conn) {
	if c.isAtRest {
		l.addToSweep(c)
	}
	client := &c.client
	backend := &c.backend
	moreToBackend := l.copier.copy(client, backend, &c.stats.toBackend)
	moreToClient := l.copier.copy(backend, client, &c.stats.toClient)
	switch {
	case moreToBackend || moreToClient:
		if !c.queued {
			c.queued = true
			l.unfinished = append(l.unfinished, c)
		}
	case client.ended && backend.ended:
		l.finish(c, false)
	case client.broken || backend.broken:
		l.finish(c, true)
	}
}

func (l *loop) finish(c *conn, reset bool) {
	if c.state == relaying {
		l.podConns.add(c, -1)
	}
	if c.attempt != nil {
		l.closeSetAside(c.attempt)
	}
	c.state = closed
	c.endAttempt()
	delete(l.timed, c)
	l.limiter.release(c.stats)
	l.closeSocket(&c.client, reset)
	l.closeSocket(&c.backend, reset)
}
