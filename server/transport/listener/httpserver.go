package listener

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/transport/stall"
)

// Bounds of the HTTP server.
const (
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 64 << 10
	maxStreams        = 250
	maxFrameBytes     = 16 << 10
	// These bound the request bodies that HTTP/2 has received and no handler has read. It takes at least six stalled uploads
	// to delay the other uploads on a connection.
	maxUnreadPerStream     = 512 << 10
	maxUnreadPerConnection = 3 << 20

	shutdownTimeout = 3 * time.Second
	// goAwayPeriod is how long a stopping server still serves its open connections, so that each client gets a GOAWAY
	// with a response. Closing a connection under a write would leave its result unknown.
	goAwayPeriod = 500 * time.Millisecond
	// lastWritesWait bounds how long SendClientsAway then waits for the writes under way.
	lastWritesWait = 2 * time.Second
)

// Client is the holder of a certificate that the cluster accepts.
type Client struct {
	// Owner names the share of the connection limit that the client's connections count toward.
	Owner string
	// Forwards is true for another server, whose connection carries the requests of many users.
	Forwards bool
	// Node is the name of an agent's node, and empty for other clients.
	Node string
}

// HTTPServer is the API's HTTP server with a graceful shutdown. Set its fields before calling Serve.
type HTTPServer struct {
	// Accepts returns the client of a connection whose certificate is verified and has not expired. It returns false if the
	// certificate is revoked. If it is nil, net/http serves all connections.
	Accepts func(tls.ConnectionState) (Client, bool)
	// ConnState is like that of http.Server.
	ConnState func(net.Conn, http.ConnState)
	// Tunnels gets the tunnels of agents. If it is nil, they are closed.
	Tunnels *agenttunnel.Hub
	// CancelRequests ends the requests that are under way.
	CancelRequests context.CancelFunc

	// standard uses only net/http. The other two use the HTTP/2 of package httpserver, and differ in their limits.
	standard, certified, forwarding *http.Server

	writes        *drain
	accepting     context.Context // canceled by Shutdown
	stopAccepting context.CancelFunc
}

// NewHTTPServer returns the API's HTTP server. Only Shutdown and CancelRequests end its requests.
func NewHTTPServer(handler http.Handler, log *slog.Logger) *HTTPServer {
	requests, cancel := context.WithCancel(context.Background())
	w := &HTTPServer{writes: &drain{next: stall.Handler(handler)}, CancelRequests: cancel}
	w.accepting, w.stopAccepting = context.WithCancel(context.Background())
	newServer := func(http2 http.HTTP2Config) *http.Server {
		return &http.Server{
			Handler:           w.writes,
			BaseContext:       func(net.Listener) context.Context { return requests },
			ConnContext:       connlimit.WithConn,
			ReadHeaderTimeout: readHeaderTimeout,
			IdleTimeout:       idleTimeout,
			MaxHeaderBytes:    maxHeaderBytes,
			HTTP2:             &http2,
			ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		}
	}
	bounded := http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReadFrameSize:              maxFrameBytes,
		MaxReceiveBufferPerStream:     maxUnreadPerStream,
		MaxReceiveBufferPerConnection: maxUnreadPerConnection,
		// In net/http, a handler's write deadline cannot interrupt a write to a client that has stopped reading from its socket.
		WriteByteTimeout: httpserver.StallTimeout,
	}
	w.standard = newServer(bounded)
	w.certified = newServer(bounded)
	// With a limit for the whole connection, one user's stalled uploads would block the forwarded writes of all users.
	w.forwarding = newServer(http.HTTP2Config{MaxConcurrentStreams: maxStreams})
	httpserver.ConfigureServer(requests, w.certified, log)
	httpserver.ConfigureServer(requests, w.forwarding, log)
	return w
}

func (w *HTTPServer) servers() []*http.Server {
	return []*http.Server{w.standard, w.certified, w.forwarding}
}

// Serve serves the connections of l, which must have finished their TLS handshakes, and then closes l. It returns
// http.ErrServerClosed after Shutdown, and otherwise the first error of Accept.
func (w *HTTPServer) Serve(l net.Listener) error {
	defer l.Close()
	stop := context.AfterFunc(w.accepting, func() { _ = l.Close() }) // makes Accept return
	defer stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	queues := map[*http.Server]*queue{}
	for _, server := range w.servers() {
		conns := newQueue(l.Addr())
		defer conns.Close()
		queues[server] = conns
		server.ConnState = w.ConnState
		wg.Go(func() { _ = server.Serve(conns) }) // fails only when the queue is closed or the server is shut down
	}
	for {
		conn, err := l.Accept()
		if err != nil && w.accepting.Err() != nil {
			return http.ErrServerClosed
		}
		if err != nil {
			return err
		}
		switch protocolOf(conn) {
		case agenttunnel.AddressProtocol:
			wg.Go(func() { agenttunnel.TellAddress(conn) })
		case agenttunnel.Protocol:
			wg.Go(func() { w.serveTunnel(conn) })
		default:
			queues[w.admit(conn)].put(conn)
		}
	}
}

func protocolOf(conn net.Conn) string {
	if secure, isTLS := conn.(*tls.Conn); isTLS {
		return secure.ConnectionState().NegotiatedProtocol
	}
	return ""
}

// serveTunnel keeps an agent's tunnel until Shutdown. It closes the connection of any other client.
func (w *HTTPServer) serveTunnel(conn net.Conn) {
	client, accepted := w.identify(conn)
	if !accepted || client.Node == "" || w.Tunnels == nil {
		conn.Close()
		return
	}
	w.Tunnels.Serve(w.accepting, client.Node, conn)
}

// identify returns the client of a connection that has a valid certificate, and counts the connection toward that client's share.
func (w *HTTPServer) identify(conn net.Conn) (Client, bool) {
	secure, isTLS := conn.(*tls.Conn)
	if !isTLS || w.Accepts == nil {
		return Client{}, false
	}
	state := secure.ConnectionState()
	if len(state.VerifiedChains) == 0 || !pki.ValidAt(state.VerifiedChains[0][0], time.Now()) {
		return Client{}, false
	}
	client, accepted := w.Accepts(state)
	if counted, ok := connlimit.Of(conn); ok && accepted {
		counted.Identify(client.Owner)
	}
	return client, accepted
}

// admit returns the server for a connection. One without a valid certificate gets net/http, so that a client without credentials
// cannot reach a flaw in package httpserver.
func (w *HTTPServer) admit(conn net.Conn) *http.Server {
	client, accepted := w.identify(conn)
	switch {
	case !accepted, protocolOf(conn) != "h2":
		return w.standard
	case client.Forwards:
		return w.forwarding
	}
	return w.certified
}

// CloseAfterAnswers closes each connection after its next response.
func (w *HTTPServer) CloseAfterAnswers() { w.writes.leaving.Store(true) }

// SendClientsAway asks active clients to use another server, and waits for their last writes. Close the port first, and keep the
// virtual IP until it returns, because the next holder resets the connections that are still open.
func (w *HTTPServer) SendClientsAway() {
	w.CloseAfterAnswers()
	time.Sleep(goAwayPeriod)
	ctx, cancel := context.WithTimeout(context.Background(), lastWritesWait)
	defer cancel()
	w.writes.wait(ctx)
}

// Shutdown stops serving. It waits for the writes under way, then cancels watches and streams. After shutdownTimeout it
// stops waiting and closes the remaining connections, even if a write has not finished.
func (w *HTTPServer) Shutdown() {
	ctx, done := context.WithTimeout(context.Background(), shutdownTimeout)
	defer done()
	w.stopAccepting()
	var wg sync.WaitGroup
	for _, server := range w.servers() {
		wg.Go(func() {
			if err := server.Shutdown(ctx); err != nil {
				// Cut the streams that did not end in time. Close reports only errors from closing the listeners, which do
				// not matter during shutdown.
				_ = server.Close()
			}
		})
	}
	w.writes.wait(ctx)
	w.CancelRequests()
	wg.Wait()
}

// drain counts the writes under way, so that a server can stop without cutting one off.
type drain struct {
	next    http.Handler
	leaving atomic.Bool // tell clients to go elsewhere

	mu   sync.Mutex
	busy int           // guarded by mu
	idle chan struct{} // guarded by mu; closed when busy reaches 0; nil unless wait needs it
}

// ServeHTTP counts only writes. Clients repeat reads and watches by themselves.
func (d *drain) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if d.leaving.Load() {
		w.Header().Set("Connection", "close") // over HTTP/2 it becomes GOAWAY
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead || r.Header.Get("Upgrade") != "" {
		d.next.ServeHTTP(w, r)
		return
	}
	d.count(1)
	defer d.count(-1)
	d.next.ServeHTTP(w, r)
}

func (d *drain) count(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy += n
	if d.busy == 0 && d.idle != nil {
		close(d.idle)
		d.idle = nil
	}
}

// wait returns when no write is under way, or when ctx ends.
func (d *drain) wait(ctx context.Context) {
	d.mu.Lock()
	if d.busy == 0 {
		d.mu.Unlock()
		return
	}
	if d.idle == nil {
		d.idle = make(chan struct{})
	}
	idle := d.idle
	d.mu.Unlock()
	select {
	case <-idle:
	case <-ctx.Done():
	}
}
