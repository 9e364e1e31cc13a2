package connlimit

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// maxAnonymous leaves room for all nodes of a large cluster to connect at once.
	maxAnonymous = 8192
	// bytesPerWeight bounds the memory for the requests of anonymous clients. An anonymous connection counts as one more
	// connection each time it has sent this many bytes.
	bytesPerWeight = 32 << 10
	// fallbackDescriptors is assumed if the descriptor limit cannot be read.
	fallbackDescriptors = 4096
	warningInterval     = time.Minute
)

// Limits are the most connections of each kind that may be open. Both must be positive.
type Limits struct{ Anonymous, Identified int }

// Fit returns limits that add up to total, or to the process's descriptor limit divided by divisor if that is less.
func Fit(total, divisor int) Limits {
	var descriptors syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &descriptors); err != nil {
		descriptors.Cur = fallbackDescriptors
	}
	return split(int(min(uint64(total), descriptors.Cur/uint64(divisor))))
}

func split(total int) Limits {
	anonymous := min(total/4, maxAnonymous)
	return Limits{Anonymous: max(anonymous, 1), Identified: max(total-anonymous, 1)}
}

// Limiter counts the connections of one port.
type Limiter struct {
	log *slog.Logger

	mu                    sync.Mutex
	anonymous, identified *pool
	accepted              uint64
	warned                time.Time
}

// New returns a Limiter without connections.
func New(limits Limits, log *slog.Logger) *Limiter {
	return &Limiter{log: log, anonymous: newPool(limits.Anonymous), identified: newPool(limits.Identified)}
}

// Add counts a new connection as anonymous, which may close another one. The caller must use the result instead of conn.
func (l *Limiter) Add(conn net.Conn) *Conn {
	c := &Conn{Conn: conn, limiter: l}
	address := addressOf(conn)
	l.update(l.anonymous, func() {
		l.accepted++
		c.serial = l.accepted
		l.anonymous.add(c, address)
	})
	return c
}

// addressOf returns the name of an anonymous client's share. One IPv6 host can use all addresses of its /64.
func addressOf(conn net.Conn) string {
	remote, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return ""
	}
	address := remote.AddrPort().Addr().Unmap()
	if address.Is4() {
		return address.String()
	}
	network, _ := address.Prefix(64) // fails only for a length that is too large
	return network.String()
}

// update runs change under the lock, and then closes connections until the pool is within its limit.
func (l *Limiter) update(p *pool, change func()) {
	var evicted []*Conn
	var largest string
	l.mu.Lock()
	change()
	for p.weight > p.limit {
		share := p.largestFirst[0]
		largest = share.name
		oldest := share.oldest()
		p.remove(oldest)
		evicted = append(evicted, oldest)
	}
	warn := len(evicted) > 0 && time.Since(l.warned) >= warningInterval
	if warn {
		l.warned = time.Now()
	}
	l.mu.Unlock()

	for _, c := range evicted {
		_ = c.Conn.Close() // the goroutine that serves the connection gets an error, and cleans up
	}
	if warn {
		l.log.Warn("too many open connections; closing the oldest ones of the client that has the most",
			"port", evicted[0].LocalAddr(), "client", largest, "authenticated", p == l.identified, "limit", p.limit)
	}
}

// Listener returns a listener that adds each connection of inner.
func (l *Limiter) Listener(inner net.Listener) net.Listener { return listener{inner, l} }

type listener struct {
	net.Listener
	limiter *Limiter
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.limiter.Add(conn), nil
}

// Conn is a connection that counts toward a limit until it is closed.
type Conn struct {
	net.Conn
	limiter    *Limiter
	identified atomic.Bool // keeps the reads and requests of an identified connection from taking the lock

	// The Limiter's lock guards these fields.
	serial   uint64
	share    *share // nil once the connection does not count
	element  *list.Element
	weight   int
	received int // bytes that weight does not include yet
}

func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n == 0 || c.identified.Load() {
		return n, err
	}
	anonymous := c.limiter.anonymous
	c.limiter.update(anonymous, func() {
		if c.share != nil && c.share.pool == anonymous {
			c.received += n
			anonymous.addWeight(c, c.received/bytesPerWeight)
			c.received %= bytesPerWeight
		}
	})
	return n, err
}

// Identify moves the connection to the share of an authenticated owner. Only the first call has an effect.
func (c *Conn) Identify(owner string) {
	if c.identified.Swap(true) {
		return
	}
	l := c.limiter
	l.update(l.identified, func() {
		if c.share != nil {
			l.anonymous.remove(c)
			l.identified.add(c, owner)
		}
	})
}

// Exempt stops counting the connection, so that the Limiter never closes it.
func (c *Conn) Exempt() {
	c.identified.Store(true)
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	if c.share != nil {
		c.share.pool.remove(c)
	}
}

// Close closes the connection, and frees its place.
func (c *Conn) Close() error {
	c.Exempt()
	return c.Conn.Close()
}

// SyscallConn implements syscall.Conn, for callers that ask the kernel about the socket.
func (c *Conn) SyscallConn() (syscall.RawConn, error) {
	socket, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

// Of returns conn, or the connection below its TLS, if a Limiter has returned that.
func Of(conn net.Conn) (*Conn, bool) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	c, ok := conn.(*Conn)
	return c, ok
}

type connKey struct{}

// WithConn is the ConnContext of an HTTP server whose handlers call FromContext or Identify.
func WithConn(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := Of(conn); ok {
		return context.WithValue(ctx, connKey{}, c)
	}
	return ctx
}

// FromContext returns the connection of a request.
func FromContext(ctx context.Context) (*Conn, bool) {
	c, ok := ctx.Value(connKey{}).(*Conn)
	return c, ok
}

// Identify calls Conn.Identify for the connection of a request, if ctx has one.
func Identify(ctx context.Context, owner string) {
	if c, ok := FromContext(ctx); ok {
		c.Identify(owner)
	}
}
