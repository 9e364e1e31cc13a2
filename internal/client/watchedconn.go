package client

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"
)

// watchedConn fails a read when the server does not answer a ping in time, so that watches fail instead of hanging.
type watchedConn struct {
	net.Conn
	reply *adaptiveTimeout // nil if no pings are sent
	// While holds is above zero, a request allows the server to be silent for holdTimeout, which is a time.Duration.
	holds, holdTimeout atomic.Int64
}

func (c *watchedConn) Read(p []byte) (int, error) {
	if c.reply == nil {
		return c.Conn.Read(p)
	}
	timeout := c.reply.get()

	// Step 0 waits until the transport sends its ping. The later steps wait for the reply.
	for step := 0; ; step++ {
		wait := timeout / replySteps
		if step == 0 {
			wait = pingAfter
		}
		began := time.Now()
		if err := c.SetReadDeadline(began.Add(wait)); err != nil {
			return 0, err
		}
		// A timeout only starts the next step, until the steps and any hold have run out. All other results go to the caller.
		n, err := c.Conn.Read(p)
		switch {
		case isTimeout(err) && (step < replySteps || c.heldBeyond(time.Duration(step)*wait)):
			continue
		case isTimeout(err):
			c.reply.expired(timeout)
		case err == nil && step > 0:
			earlierSteps := time.Duration(step-1) * wait
			c.reply.succeeded(earlierSteps + min(time.Since(began), wait))
		}
		return n, err
	}
}

// heldBeyond reports whether a request allows the server to be silent for longer than silence.
func (c *watchedConn) heldBeyond(silence time.Duration) bool {
	return c.holds.Load() > 0 && silence < time.Duration(c.holdTimeout.Load())
}

// hold allows the server of a dialer's connection to be silent for timeout, until release is called.
func hold(conn net.Conn, timeout time.Duration) (release func()) {
	if secure, ok := conn.(*tls.Conn); ok {
		if c, ok := secure.NetConn().(*watchedConn); ok {
			c.holdTimeout.Store(int64(timeout))
			c.holds.Add(1)
			return func() { c.holds.Add(-1) }
		}
	}
	return func() {}
}
