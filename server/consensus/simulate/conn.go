package simulate

import (
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

// conn is one end of a connection. Everything in it is guarded by net.mu, except for reading, which one goroutine does.
type conn struct {
	net           *network
	host          *host
	local, remote string
	peer          *conn
	dialled       bool
	opening       []byte // the bytes that opened the connection
	requests      bool   // each further Write is one raft request

	inbox    []packet
	broken   bool // by a reset
	closed   bool // by this end
	deadline time.Time
	timer    *time.Timer // wakes Read to check inbox again
}

// packet is what one Write has sent.
type packet struct {
	data   []byte        // empty for the end of the stream
	sent   bool          // it is on its way, and arrives at due
	due    time.Time     // the time of arrival if sent is true, and otherwise of the next retransmission
	resend time.Duration // the delay before the next retransmission
}

// pair connects two hosts. The caller holds n.mu.
func (n *network) pair(from, to *host) (mine, theirs *conn) {
	mine = &conn{net: n, host: from, local: from.address, remote: to.address, dialled: true, timer: time.NewTimer(0)}
	theirs = &conn{net: n, host: to, local: to.address, remote: from.address, peer: mine, timer: time.NewTimer(0)}
	mine.peer = theirs
	from.conns[mine] = struct{}{}
	to.conns[theirs] = struct{}{}
	return mine, theirs
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	for {
		n, err := c.poll(p)
		if n > 0 || err != nil {
			return n, err
		}
		<-c.timer.C
	}
}

// poll reads what has arrived, or sets the timer to when that may be the case.
func (c *conn) poll(p []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	now := time.Now()
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case c.broken:
		return 0, syscall.ECONNRESET
	case !c.deadline.IsZero() && !now.Before(c.deadline):
		return 0, os.ErrDeadlineExceeded
	case !c.host.dead && len(c.inbox) > 0 && c.arrived(&c.inbox[0], now):
		return c.take(p)
	}
	c.arm(now)
	return 0, nil
}

// take reads from the first packet.
func (c *conn) take(p []byte) (int, error) {
	first := &c.inbox[0]
	if len(first.data) == 0 {
		return 0, io.EOF
	}
	n := copy(p, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.inbox = slices.Delete(c.inbox, 0, 1)
	}
	return n, nil
}

// arrived reports whether a packet has arrived. It retransmits a lost packet when that is due.
func (c *conn) arrived(p *packet, now time.Time) bool {
	if !p.sent && !now.Before(p.due) {
		if delay, ok := c.net.passes(link{c.remote, c.local}); ok {
			p.sent = true
			p.due = now.Add(delay)
		} else {
			p.due = now.Add(p.resend)
			p.resend = min(2*p.resend, longestResend)
		}
	}
	return p.sent && !now.Before(p.due)
}

// arm sets the timer to the next moment at which Read has something to do.
func (c *conn) arm(now time.Time) {
	next := c.deadline
	if len(c.inbox) > 0 && !c.host.dead && (next.IsZero() || c.inbox[0].due.Before(next)) {
		next = c.inbox[0].due
	}
	if !next.IsZero() {
		c.timer.Reset(next.Sub(now))
	}
}

// wake makes Read check again.
func (c *conn) wake() { c.timer.Reset(0) }

// Write implements net.Conn. It never blocks, because the simulated buffers are unlimited.
func (c *conn) Write(p []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case c.broken:
		return 0, syscall.ECONNRESET
	case c.host.dead:
		return len(p), nil
	case c.peer.closed || c.peer.host.dead:
		_, arrives := c.net.passes(link{c.local, c.remote})
		if arrives && (c.peer.host.powered || c.net.hosts[c.remote] != c.peer.host) {
			c.reset() // the machine knows nothing of this connection
		}
		return len(p), nil
	}
	if c.requests {
		c.repeat(p)
	}
	if c.opening == nil {
		c.opening = slices.Clone(p)
		c.requests = c.dialled && p[0] == 'R'
	} else if isInstall(p) {
		c.requests = false
	}
	c.peer.push(p)
	return len(p), nil
}

// isInstall reports whether a request is an InstallSnapshot, which the snapshot's bytes follow.
func isInstall(p []byte) bool { return p[0] == 2 }

// push queues data for this end. The packets of a stream stay in order.
func (c *conn) push(data []byte) {
	if c.closed {
		return
	}
	now := time.Now()
	p := packet{data: slices.Clone(data), due: now, resend: firstResend}
	c.arrived(&p, now)
	if n := len(c.inbox); n > 0 && p.due.Before(c.inbox[n-1].due) {
		p.due = c.inbox[n-1].due
	}
	c.inbox = append(c.inbox, p)
	if len(c.inbox) == 1 {
		c.arm(now)
	}
}

// repeat delivers a request a second time, on a separate connection on which nobody waits for the response.
func (c *conn) repeat(request []byte) {
	w := c.net.links[link{c.local, c.remote}]
	if w.echo == 0 || isInstall(request) || c.net.rng.Float64() >= w.echo {
		return
	}
	late := time.Duration(c.net.rng.Int64N(int64(echoDelay)))
	_, theirs := c.net.pair(c.host, c.peer.host)
	delete(c.host.conns, theirs.peer)
	theirs.peer.closed = true
	due := time.Now().Add(late)
	theirs.inbox = []packet{
		{data: slices.Concat(c.opening, request), due: due, resend: firstResend},
		{due: due, resend: firstResend},
	}
	select {
	case c.peer.host.backlog <- theirs:
	default:
	}
}

// finish lets the reader of this end see the end of the stream after what was sent.
func (c *conn) finish() { c.push(nil) }

func (c *conn) reset() {
	c.broken = true
	c.wake()
}

// Close implements net.Conn. Data that was already written is still delivered.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	delete(c.host.conns, c)
	if !c.host.dead {
		c.peer.finish()
	}
	c.wake()
	return nil
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.deadline = t
	c.arm(time.Now())
	return nil
}

// SetWriteDeadline implements net.Conn: a Write does not wait.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return address(c.local) }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return address(c.remote) }

type address string

// Network implements net.Addr.
func (address) Network() string { return "simulated" }

// String implements net.Addr.
func (a address) String() string { return string(a) }
