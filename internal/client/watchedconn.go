package client

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"
)

// watchedConn fails a read when the server does not answer a ping in time, so that watches end instead of hanging.
type watchedConn struct {
	net.Conn
	reply *adaptiveTimeout // nil if no pings are sent
	// holds counts the requests for which the server may be silent for patience, a time.Duration.
	holds, patience atomic.Int64
}

func (c *watchedConn) Read(p []byte) (int, error) {
	if c.reply == nil {
		return c.Conn.Read(p)
	}
	timeout := c.reply.get()
	for step, wait := time.Duration(0), pingAfter; ; step, wait = step+1, timeout/replySteps {
		began := time.Now()
		if err := c.SetReadDeadline(began.Add(wait)); err != nil {
			return 0, err
		}
		n, err := c.Conn.Read(p)
		switch {
		case isTimeout(err) && (step < replySteps || c.holds.Load() > 0 && step*wait < time.Duration(c.patience.Load())):
			continue
		case isTimeout(err):
			c.reply.expired(timeout)
		case err == nil && step > 0:
			c.reply.succeeded((step-1)*wait + min(time.Since(began), wait))
		}
		return n, err
	}
}

// hold lets the server at a dialer's connection be silent for patience, until release is called.
func hold(conn net.Conn, patience time.Duration) (release func()) {
	if secure, ok := conn.(*tls.Conn); ok {
		if c, ok := secure.NetConn().(*watchedConn); ok {
			c.patience.Store(int64(patience))
			c.holds.Add(1)
			return func() { c.holds.Add(-1) }
		}
	}
	return func() {}
}
