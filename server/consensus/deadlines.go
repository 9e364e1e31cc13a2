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
	// messageStall is how long a message may pause in its middle before the receiver gives it up.
	messageStall = 30 * time.Second
)

// sendingConn extends the deadline of a large message while its bytes move. The library gives all entries the same
// time, whatever their size. It also gives a snapshot hours, even if the connection has stalled.
// One goroutine uses a sendingConn at a time.
type sendingConn struct {
	net.Conn
	deadline time.Time // the library's, for the present message
	written  int       // of the present message
}

// SetDeadline implements net.Conn. The library calls it before each message.
func (c *sendingConn) SetDeadline(t time.Time) error {
	c.deadline = t
	c.written = 0
	return c.Conn.SetDeadline(t)
}

// Write implements net.Conn.
func (c *sendingConn) Write(p []byte) (n int, err error) {
	for step := range slices.Chunk(p, writeStep) {
		c.written += len(step)
		if c.written > slowestLink {
			if err := c.extend(); err != nil {
				return n, err
			}
		}
		m, err := c.Conn.Write(step)
		n += m
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// extend allows the time in which the slowest link carries the buffered bytes. The answer keeps the library's deadline
// if that is later, because a follower loads a snapshot before it answers.
func (c *sendingConn) extend() error {
	drained := time.Now().Add(messageTimeout + time.Duration(min(c.written, maxBuffered))*time.Second/slowestLink)
	if drained.After(c.deadline) {
		return c.Conn.SetDeadline(drained)
	}
	return c.Conn.SetWriteDeadline(drained)
}

// receivingConn gives up a message that stalls in its middle. Raft reads a snapshot in its main loop, so a follower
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
