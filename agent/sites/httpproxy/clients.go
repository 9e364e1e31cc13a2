package httpproxy

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	maxConnections = 50_000
	maxBuffered    = 128 << 20
	// connectionMemory is the part of Go's memory limit that is budgeted for one connection.
	connectionMemory = 48 << 10
	// drainGrace is how long idle connections survive a drain. A request that is already on its way still gets a response.
	drainGrace = time.Second
)

// clientConn is a client's connection, below TLS. Its fields are constant after the TLS handshake.
type clientConn struct {
	net.Conn
	clients    *clients
	local      netip.AddrPort // selects the listeners
	peer       netip.Addr     // from the PROXY header, if there is one
	usage      *usage         // nil for a trusted proxy, which forwards for many clients
	peerText   string
	unread     []byte // is read before the socket
	secure     bool
	serverName string
	protocol   routing.Protocol
	clientAuth *routing.ClientAuth // the check that the client has passed

	// viaHTTPSPort is set if the PROXY header says that a load balancer forwards its port 443 to another port.
	viaHTTPSPort bool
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

// usage counts what one client holds. A client is an IPv4 address or an IPv6 /64.
type usage struct {
	client   netip.Prefix
	conns    int // guarded by clients.mu
	requests atomic.Int64
}

func clientOf(addr netip.Addr) netip.Prefix {
	return netip.PrefixFrom(addr, min(addr.BitLen(), 64)).Masked()
}

// exceedsShare reports whether a client holds more than a quarter of what is still free. A single client, which may be a
// NAT, can therefore use a fifth of a limit, and a new client is admitted as long as anything is free.
func exceedsShare[N int | int64](held, free N) bool { return held > free/4 }

// clients holds the connections, and limits them and their requests.
type clients struct {
	server      *httpserver.Server
	maxRequests int64 // in flight; each needs a backend connection
	inFlight    atomic.Int64
	maxBuffered int64 // bytes of bodies, beyond maxReplay of each
	buffered    atomic.Int64
	overShare   atomic.Uint64 // connections that assign has rejected
	drained     chan struct{} // gets a value when the last connection ends

	mu                sync.Mutex
	limit             int
	usage             map[netip.Prefix]*usage
	conns             map[*clientConn]bool
	accepted, handled uint64
}

func newClients(log *slog.Logger) *clients {
	c := &clients{
		server: httpserver.New(log), drained: make(chan struct{}, 1),
		limit: maxConnections, usage: map[netip.Prefix]*usage{}, conns: map[*clientConn]bool{},
	}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		c.limit = int(min(maxConnections, files.Cur/4)) // backends need descriptors too
	}
	memoryLimit := debug.SetMemoryLimit(-1) // a negative value only reads the limit
	c.limit = int(min(int64(c.limit), memoryLimit/connectionMemory))
	c.maxRequests = 2 * int64(c.limit)
	c.maxBuffered = min(maxBuffered, memoryLimit/8)
	return c
}

// add reports whether there is room for the connection.
func (c *clients) add(conn *clientConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.accepted++
	if len(c.conns) >= c.limit {
		return false
	}
	c.handled++
	c.conns[conn] = true
	return true
}

// assign counts a connection for its peer, and reports whether the peer may have it.
func (c *clients) assign(conn *clientConn) bool {
	client := clientOf(conn.peer)
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.usage[client]
	if u == nil {
		u = &usage{client: client}
		c.usage[client] = u
	} else if exceedsShare(u.conns, c.limit-len(c.conns)) {
		c.overShare.Add(1)
		return false
	}
	u.conns++
	conn.usage = u
	return true
}

// beginRequest counts a request until endRequest. It returns the status with which to reject the request, or zero.
func (c *clients) beginRequest(conn *clientConn) (status int, reason string) {
	free := c.maxRequests - c.inFlight.Add(1)
	held := int64(0)
	if conn.usage != nil {
		held = conn.usage.requests.Add(1) - 1
	}
	switch {
	case free < 0:
		return http.StatusServiceUnavailable, "The node is handling too many requests. Try again."
	case exceedsShare(held, free):
		return http.StatusTooManyRequests, "Your IP address has too many open requests. Try again."
	}
	return 0, ""
}

func (c *clients) endRequest(conn *clientConn) {
	c.inFlight.Add(-1)
	if conn.usage != nil {
		conn.usage.requests.Add(-1)
	}
}

func (c *clients) remove(conn *clientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if u := conn.usage; u != nil && c.conns[conn] {
		u.conns--
		if u.conns == 0 {
			delete(c.usage, u.client)
		}
	}
	delete(c.conns, conn)
	if len(c.conns) == 0 {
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

// wait returns when no connection is open, or ctx is done.
func (c *clients) wait(ctx context.Context) {
	for {
		open, _, _ := c.counts()
		if open == 0 || ctx.Err() != nil {
			return
		}
		select {
		case <-c.drained:
		case <-ctx.Done():
		}
	}
}

func (c *clients) drain(ctx context.Context) {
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
