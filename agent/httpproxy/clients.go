package httpproxy

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holt-project/holt/agent/httpproxy/httpserver"
	"github.com/holt-project/holt/internal/routing"
)

const (
	maxConnections = 50_000
	// drainGrace is how long idle connections survive a drain. A request that is already on its way gets an answer.
	drainGrace = time.Second
)

// clientConn is a client's connection, below TLS. Its fields are constant after the TLS handshake.
type clientConn struct {
	net.Conn
	clients    *clients
	local      netip.AddrPort // selects the listeners
	peer       netip.Addr     // from the PROXY header, if there is one
	peerText   string
	unread     []byte // is read before the socket
	secure     bool
	serverName string
	protocol   routing.Protocol
	clientAuth *routing.ClientAuth // the check that the client has passed
}

func (c *clientConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *clientConn) CloseWrite() error { return httpserver.CloseWrite(c.Conn) }

func (c *clientConn) Close() error {
	c.clients.remove(c)
	return c.Conn.Close()
}

// clients holds the listeners and connections.
type clients struct {
	server      *httpserver.Server
	maxRequests int64 // in flight; each needs a backend connection
	draining    atomic.Bool
	drained     chan struct{} // gets a value when the last connection ends

	mu                sync.Mutex
	limit             int
	listeners         map[*net.Listener]bool
	conns             map[*clientConn]bool
	accepted, handled uint64
}

func newClients(log *slog.Logger) *clients {
	c := &clients{
		server: httpserver.New(log), drained: make(chan struct{}, 1),
		limit: maxConnections, listeners: map[*net.Listener]bool{}, conns: map[*clientConn]bool{},
	}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		c.limit = int(min(maxConnections, files.Cur/4)) // backends and pods need descriptors too
	}
	c.maxRequests = 2 * int64(c.limit)
	return c
}

// accept passes the connections of l to serve until l is closed.
func (c *clients) accept(l net.Listener, serve func(net.Conn)) error {
	c.mu.Lock()
	c.listeners[&l] = true
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.listeners, &l)
	}()
	if c.draining.Load() {
		l.Close()
	}
	for {
		conn, err := l.Accept()
		var errno syscall.Errno
		switch {
		case err == nil:
			serve(conn)
		case errors.Is(err, net.ErrClosed):
			return nil
		case errors.As(err, &errno) && errno != syscall.EINVAL: // no descriptors or no memory, for now
			time.Sleep(50 * time.Millisecond)
		default:
			return err
		}
	}
}

// add reports whether there is room for the connection.
func (c *clients) add(conn *clientConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.accepted++; len(c.conns) >= c.limit {
		return false
	}
	c.handled++
	c.conns[conn] = true
	return true
}

func (c *clients) remove(conn *clientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.conns, conn); len(c.conns) == 0 {
		select {
		case c.drained <- struct{}{}:
		default:
		}
	}
}

func (c *clients) counts() (open int, accepted, handled uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.conns), c.accepted, c.handled
}

// wait returns when no connection is open, or ctx ends.
func (c *clients) wait(ctx context.Context) {
	for open, _, _ := c.counts(); open > 0 && ctx.Err() == nil; open, _, _ = c.counts() {
		select {
		case <-c.drained:
		case <-ctx.Done():
		}
	}
}

func (c *clients) drain(ctx context.Context) {
	if c.draining.Swap(true) {
		return
	}
	c.mu.Lock()
	listeners := slices.Collect(maps.Keys(c.listeners))
	c.mu.Unlock()
	for _, l := range listeners {
		(*l).Close()
	}
	c.server.Drain()
	grace, cancel := context.WithTimeout(ctx, drainGrace)
	defer cancel()
	c.wait(grace)
	c.server.CloseIdle()
	c.wait(ctx)

	c.mu.Lock()
	c.limit = 0
	rest := slices.Collect(maps.Keys(c.conns))
	c.mu.Unlock()
	for _, conn := range rest {
		conn.Close()
	}
}
