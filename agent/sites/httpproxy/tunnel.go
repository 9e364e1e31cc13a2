package httpproxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/httpserver"
)

// tunnelIdleTimeout closes idle WebSockets and TLS streams of rules without a read timeout.
const tunnelIdleTimeout = time.Hour

// serveStream connects a client of a TLS listener with a backend. stream is c, or TLS on top of c.
func (p *Proxy) serveStream(c *clientConn, stream net.Conn) error {
	l := p.table.Load().port(c.local).listener(c.serverName)
	if l == nil || l.protocol != c.protocol {
		return errNoListener
	}
	route := l.route(c.serverName, func(*rule) bool { return true })
	if route == nil || !admits(route.rule.spec, c.peer) {
		return errNoListener
	}
	b := route.rule.pickBackend()
	spec := route.rule.spec
	if b == nil || b.spec.Invalid || spec.Status != 0 {
		return errInvalidBackend
	}
	config := b.tls
	if stream == net.Conn(c) {
		config = nil // the stream is encrypted already
	}
	b.activity.begin()
	defer b.activity.end()
	var conn net.Conn
	var e *endpoint
	err := p.endpoints.whenAwake(p.background, b, c.peer, func(*dialTurn) (repeatable bool, err error) {
		conn, e, err = p.endpoints.connectAny(p.background, b, spec.Timeouts.Connect, config)
		return true, err
	})
	if err != nil {
		p.warn("cannot connect a TLS stream to any backend", spec.Source, err)
		return err
	}
	e.addOpen(1)
	defer e.addOpen(-1)
	tunnel(p.background, tunnelEnd{stream, stream}, tunnelEnd{conn, conn}, spec.Timeouts.Read)
	return nil
}

// connectAny tries one endpoint after the other. If none works, it returns the last error.
func (s *endpoints) connectAny(ctx context.Context, b *backend, timeout time.Duration, config *tls.Config) (net.Conn, *endpoint, error) {
	var tried []*endpoint
	lastErr := errNoEndpoints
	for len(tried) < maxTries {
		e := s.pickAfter(lastErr, b, tried)
		if e == nil {
			break
		}
		conn, err := e.connect(ctx, fallback{all: s, backend: b, tried: tried, mayRedial: true}, timeout, config)
		if err == nil {
			return conn, e, nil
		}
		lastErr = err
		tried = append(tried, e)
	}
	return nil, nil, lastErr
}

// tunnelEnd is a connection with the reader that may hold its first bytes.
type tunnelEnd struct {
	conn   net.Conn
	reader io.Reader
}

// tunnel copies in both directions until both have ended, and closes the connections. It returns the bytes sent to the client.
func tunnel(ctx context.Context, client, backend tunnelEnd, idle time.Duration) (sent int64) {
	idle = cmp.Or(idle, tunnelIdleTimeout)
	closeBoth := func() {
		backend.conn.Close()
		client.conn.Close()
	}
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	timer := time.AfterFunc(idle, closeBoth)
	defer timer.Stop()
	// Clearing a deadline fails only on a closed connection, which relay notices at its first read.
	client.conn.SetDeadline(time.Time{})
	backend.conn.SetDeadline(time.Time{})
	relay := func(to, from tunnelEnd) (total int64) {
		buffer := make([]byte, 2<<10) // most tunnels are idle most of the time
		for {
			n, err := from.reader.Read(buffer)
			if n > 0 {
				timer.Reset(idle)
				total += int64(n)
				if _, writeErr := to.conn.Write(buffer[:n]); writeErr != nil {
					err = writeErr
				}
			}
			if err != nil {
				// EOF is passed on as a half-close. Any other error, or a failed half-close, ends both directions.
				if err != io.EOF || httpserver.CloseWrite(to.conn) != nil {
					closeBoth()
				}
				return total
			}
			if n == len(buffer) && n < bufferSize {
				buffer = make([]byte, bufferSize)
			}
		}
	}
	var upload sync.WaitGroup
	defer upload.Wait()
	upload.Go(func() { relay(backend, client) })
	return relay(client, backend)
}
