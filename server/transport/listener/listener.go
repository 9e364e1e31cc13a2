package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/internal/sleep"
)

// Protocol is what consensus asks for in the handshake.
const Protocol = "holt-raft/1"

// Protocols are the protocols that the server's TLS configuration must offer.
var Protocols = []string{"h2", "http/1.1", Protocol, agenttunnel.Protocol, agenttunnel.AddressProtocol}

const (
	// handshakeTimeout is that of kube-apiserver, and longer than the 10 s of kubectl. A client of TLS 1.3 sends its request
	// before the server has finished. If the server gave up first, the client could not tell whether its write was applied.
	handshakeTimeout = 32 * time.Second
	// maxConnections is enough for 3,000 nodes with 90,000 pods, even if every pod connects to this server.
	maxConnections        = 128 << 10
	maxBrowserConnections = 16 << 10
	// acceptRetryDelay gives other connections time to close when the process has run out of file descriptors.
	acceptRetryDelay = 50 * time.Millisecond
	// handshakePoll is how often AwaitHandshakes checks.
	handshakePoll = 10 * time.Millisecond
)

// Listener is an open port.
type Listener struct {
	server  *tls.Config
	client  func() *tls.Config
	trusted func(tls.ConnectionState) bool
	log     *slog.Logger

	api, consensus *queue
	wg             sync.WaitGroup
	closePort      func() error     // closes the port at the server's own address, once
	virtual        *net.TCPListener // nil without a virtual IP
	// lifetime is canceled by Close, which aborts the handshakes in progress.
	lifetime       context.Context
	cancelLifetime context.CancelFunc

	conns      *connlimit.Limiter
	handshakes atomic.Int64 // in progress
}

// Open listens on address. server and client are the TLS configurations of this server; trusted reports whether a
// peer is a server of the cluster. The port uses at most half of the process's file descriptors.
func Open(address string, server *tls.Config, client func() *tls.Config, trusted func(tls.ConnectionState) bool,
	log *slog.Logger) (*Listener, error) {
	return open(address, server, client, trusted, connlimit.Fit(maxConnections, 2), log)
}

// OpenForBrowsers opens a port without consensus streams. It uses at most an eighth of the process's file descriptors.
func OpenForBrowsers(address string, server *tls.Config, log *slog.Logger) (*Listener, error) {
	nobody := func(tls.ConnectionState) bool { return false }
	return open(address, server, nil, nobody, connlimit.Fit(maxBrowserConnections, 8), log)
}

func open(address string, server *tls.Config, client func() *tls.Config, trusted func(tls.ConnectionState) bool,
	limits connlimit.Limits, log *slog.Logger) (*Listener, error) {
	tcp, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another address or port, or stop the process that is using it", err)
	}
	l := &Listener{
		server:    server,
		client:    client,
		trusted:   trusted,
		log:       log,
		api:       newQueue(tcp.Addr()),
		consensus: newQueue(tcp.Addr()),
		conns:     connlimit.New(limits, log),
		closePort: sync.OnceValue(tcp.Close),
	}
	l.lifetime, l.cancelLifetime = context.WithCancel(context.Background())
	l.wg.Go(func() { l.accept(tcp) })
	return l, nil
}

// AlsoOn accepts connections at a virtual IP too, which the machine need not have yet. Call it at most once, and before
// Refuse. If it fails, l stays open at its own address, and the caller must still close it.
func (l *Listener) AlsoOn(address netip.AddrPort) error {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var optionErr error
		err := c.Control(func(fd uintptr) { optionErr = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_FREEBIND, 1) })
		if err != nil {
			return err
		}
		if optionErr != nil {
			return fmt.Errorf("set IP_FREEBIND: %w", optionErr)
		}
		return nil
	}}
	config.SetMultipathTCP(false) // sockets of Multipath TCP, which is Go's default, cannot take the filter that Refuse attaches
	tcp, err := config.Listen(l.lifetime, "tcp", address.String())
	if err != nil {
		return err
	}
	l.virtual = tcp.(*net.TCPListener)
	// Closing stops accept. An error from Close does not matter during shutdown.
	context.AfterFunc(l.lifetime, func() { _ = tcp.Close() })
	l.wg.Go(func() { l.accept(tcp) })
	return nil
}

// AlsoOnOwn accepts connections at another address of the machine too. Call it before Refuse. If it fails, the caller must still
// close l.
func (l *Listener) AlsoOnOwn(address netip.AddrPort) error {
	tcp, err := net.Listen("tcp", address.String())
	if err != nil {
		return err
	}
	closeOthers := l.closePort
	l.closePort = sync.OnceValue(func() error { return errors.Join(closeOthers(), tcp.Close()) })
	l.wg.Go(func() { l.accept(tcp) })
	return nil
}

// API yields the connections of clients, as *tls.Conn.
func (l *Listener) API() net.Listener { return l.api }

// BorrowAPI is like API, but closing it leaves the later connections to API.
func (l *Listener) BorrowAPI() net.Listener {
	borrowed := newQueue(l.api.address)
	borrowed.conns = l.api.conns
	return borrowed
}

// TLS is the configuration with which API's connections were accepted.
func (l *Listener) TLS() *tls.Config { return l.server }

// Refuse stops taking new connections and keeps the open ones. It may be called before Close.
//
// At the server's own address, a new client is refused before it sends anything, so it can try another server. Clients of the
// virtual IP have no other address to try, so their attempts are ignored instead. Their kernels try again a second later, and
// reach the server that has taken over the address.
func (l *Listener) Refuse() error {
	// The virtual IP is handled even if closing the port fails, and both errors are returned.
	err := l.closePort()
	if l.virtual != nil {
		err = errors.Join(err, ignoreNewConnections(l.virtual))
	}
	return err
}

// AwaitHandshakes waits until no TLS handshake is under way, or until the timeout has passed. A client sends its first request
// right after its part of the handshake, so if the server stopped in between, the outcome of that request would be unknown.
func (l *Listener) AwaitHandshakes(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(l.lifetime, timeout)
	defer cancel()
	for l.handshakes.Load() > 0 {
		if !sleep.For(ctx, handshakePoll) {
			return
		}
	}
}

// Close closes the port, and the listeners of both the API and consensus. It closes all three even if one fails, and
// returns their errors.
func (l *Listener) Close() error {
	l.cancelLifetime()
	err := errors.Join(l.closePort(), l.api.Close(), l.consensus.Close())
	l.wg.Wait()
	return err
}

// accept takes connections until the listener is closed. Any other error is logged and retried after acceptRetryDelay.
func (l *Listener) accept(tcp net.Listener) {
	for {
		conn, err := tcp.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			l.log.Warn("accepting a connection failed", "error", err)
			select {
			case <-time.After(acceptRetryDelay):
			case <-l.lifetime.Done():
			}
			continue
		}
		counted := l.conns.Add(conn)
		l.handshakes.Add(1)
		l.wg.Go(func() {
			defer l.handshakes.Add(-1)
			l.handshake(counted)
		})
	}
}

// handshake completes TLS, and queues the connection for the API or for Raft. A failure is logged and closes the
// connection. An error from that Close is ignored, because the connection is being discarded.
func (l *Listener) handshake(raw net.Conn) {
	conn := tls.Server(raw, l.server)
	ctx, cancel := context.WithTimeout(l.lifetime, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		l.log.Debug("a handshake failed", "from", raw.RemoteAddr(), "error", err)
		_ = raw.Close() // the client went away or is not one of ours
		return
	}
	to := l.api
	if conn.ConnectionState().NegotiatedProtocol == Protocol {
		if !l.trusted(conn.ConnectionState()) {
			l.log.Warn("rejected a Raft connection: the peer is not a server of this cluster", "from", raw.RemoteAddr())
			_ = raw.Close() // the peer only sees the connection close
			return
		}
		if counted, ok := connlimit.Of(conn); ok {
			counted.Exempt() // no load on the API may interrupt Raft
		}
		to = l.consensus
	}
	to.put(conn) // closes the connection if the queue is closed
}
