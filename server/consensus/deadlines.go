package consensus

import (
	"net"
	"slices"
	"time"
)

const (
	// slowestLink is the lowest rate, in bytes a second, at which every entry and snapshot still arrives.
	slowestLink = 32 << 10
	// maxBuffered is how many written bytes the kernel may still hold: the default maximum of tcp_wmem.
	maxBuffered = 4 << 20
	// writeStep is how many bytes are written under one deadline.
	writeStep = 64 << 10
	// messageStall is how long a partly received message may stall before the receiver gives up on it.
	messageStall = 30 * time.Second
)

// sendingConn extends the deadline of a large message as long as its bytes keep moving. The library gives all entries the
// same time, whatever their size. It also gives a snapshot hours, even if the connection has stalled. One goroutine uses a
// sendingConn at a time.
type sendingConn struct {
	net.Conn
	deadline time.Time // the library's deadline for the current message
	written  int       // bytes of the current message
}

// SetDeadline implements net.Conn. The library calls it before each message.
func (c *sendingConn) SetDeadline(t time.Time) error {
	c.deadline = t
	c.written = 0
	return c.Conn.SetDeadline(t)
}

// Write implements net.Conn.
func (c *sendingConn) Write(p []byte) (n int, err error) {
	for chunk := range slices.Chunk(p, writeStep) {
		c.written += len(chunk)
		if c.written > slowestLink {
			if err := c.extend(); err != nil {
				return n, err
			}
		}
		m, err := c.Conn.Write(chunk)
		n += m
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// extend moves the deadline far enough for the slowest link to carry the buffered bytes. The response keeps the library's
// deadline if that is later, because a follower loads a snapshot before it responds.
func (c *sendingConn) extend() error {
	buffered := min(c.written, maxBuffered)
	transferTime := time.Duration(buffered) * time.Second / slowestLink
	drained := time.Now().Add(messageTimeout + transferTime)
	if drained.After(c.deadline) {
		return c.Conn.SetDeadline(drained)
	}
	return c.Conn.SetWriteDeadline(drained)
}

// receivingConn times out on a message that stalls partway. Raft reads a snapshot in its main loop, so a follower
// could neither vote nor follow another leader while the sender hangs. One goroutine uses a receivingConn at a time.
type receivingConn struct {
	net.Conn
	begun  bool  // bytes have arrived since the last answer
	failed error // of an earlier Read
}

// Read implements net.Conn. An error is final: the library drains a failed snapshot, and would wait a second time.
func (c *receivingConn) Read(p []byte) (n int, err error) {
	if c.failed != nil {
		return 0, c.failed
	}
	var deadline time.Time
	if c.begun {
		deadline = time.Now().Add(messageStall)
	}
	if err := c.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	c.begun = true
	n, c.failed = c.Conn.Read(p)
	return n, c.failed
}

// Write implements net.Conn.
func (c *receivingConn) Write(p []byte) (int, error) {
	c.begun = false
	return c.Conn.Write(p)
}
