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

	"github.com/holt-project/holt/internal/httpserver"
)

// Bounds of the HTTP server.
const (
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 64 << 10
	shutdownTimeout   = 3 * time.Second
	// goAwayPeriod is how long a stopping server still serves its open connections, so that each client gets a GOAWAY
	// with a response. Closing a connection under a write would leave its result unknown.
	goAwayPeriod = 500 * time.Millisecond
	// lastWritesWait bounds how long SendClientsAway then waits for the writes under way.
	lastWritesWait = 2 * time.Second
)

// HTTPServer is the API's HTTP server with a graceful shutdown.
type HTTPServer struct {
	HTTP   http.Server
	writes *drain
	// CancelRequests ends the requests that are under way.
	CancelRequests context.CancelFunc
}

// NewHTTPServer returns the API's HTTP server. Only Shutdown and CancelRequests end its requests.
func NewHTTPServer(handler http.Handler, c *tls.Config, log *slog.Logger) *HTTPServer {
	requests, cancel := context.WithCancel(context.Background())
	w := &HTTPServer{writes: &drain{next: handler}, CancelRequests: cancel}
	w.HTTP = http.Server{
		Handler:           w.writes,
		TLSConfig:         c,
		BaseContext:       func(net.Listener) context.Context { return requests },
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	httpserver.ConfigureServer(requests, &w.HTTP, log)
	return w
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
	stopped := make(chan error, 1)
	go func() { stopped <- w.HTTP.Shutdown(ctx) }()
	w.writes.wait(ctx)
	w.CancelRequests()
	if err := <-stopped; err != nil {
		// Cut the streams that did not end in time. Close reports only errors from closing the listeners, which do not
		// matter during shutdown.
		_ = w.HTTP.Close()
	}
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
