package streams

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/cri-streaming/pkg/streaming/portforward"
)

// forwardHandler serves port-forward, which multiplexes any number of connections to a pod's ports over one client
// connection.
type forwardHandler struct {
	source Source
	log    *slog.Logger
}

func (h *forwardHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	namespace := r.PathValue("namespace")
	pod := r.PathValue("pod")
	network, err := networkOf(h.source, namespace, pod)
	if err != nil {
		writeError(w, err, h.log)
		return
	}
	tunneled := wantsTunnel(r)
	opts := &portforward.V4Options{}
	if !tunneled {
		if opts, err = portforward.NewV4Options(r); err != nil {
			writeError(w, apierrors.NewBadRequest(err.Error()), h.log)
			return
		}
	}
	ctx, cancel := context.WithCancel(r.Context())
	f := &forwarder{ctx: ctx, network: network, log: h.log.With("pod", namespace+"/"+pod)}
	defer f.wait()
	defer cancel()
	if tunneled {
		w, r = tunnel(w, r)
		if w == nil { // the upgrade failed, and the client has already received the error
			return
		}
	}
	w = &takeover{ResponseWriter: w, ctx: ctx, ended: cancel}
	// ServePortForward handles its own errors, and returns when the session is over.
	portforward.ServePortForward(w, r, f, pod, "", opts, idleTimeout, creationTimeout, portforward.SupportedProtocols)
}

// forwarder connects streams with a pod's ports.
type forwarder struct {
	ctx     context.Context // ends with the client's connection
	network network
	log     *slog.Logger

	mu     sync.Mutex
	ended  bool // guarded by mu
	active sync.WaitGroup
}

// PortForward copies between a stream and a port until both have ended; see portforward.PortForwarder. It returns an error
// only if it cannot connect. A failed copy just ends its direction.
func (f *forwarder) PortForward(_ context.Context, _, _ string, port int32, stream io.ReadWriteCloser) error {
	if !f.enter() {
		return net.ErrClosed
	}
	defer f.active.Done()
	conn, err := f.network.dialLoopback(f.ctx, uint16(port))
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(f.ctx, func() { conn.Close() })
	defer stop()
	var sending sync.WaitGroup
	sending.Go(func() {
		_, _ = io.Copy(onlyWriter{conn}, stream)
		_ = conn.CloseWrite()
	})
	_, err = io.Copy(stream, onlyReader{conn})
	_ = stream.Close() // the pod has finished sending, but the client may still send
	if err != nil && !errors.Is(err, net.ErrClosed) {
		f.log.Debug("a forwarded connection ended early", "port", port, "error", err)
	}
	// If the process has closed the connection, a client that keeps sending gets a write error. The deadline covers a
	// process that has only stopped reading.
	_ = conn.SetWriteDeadline(time.Now().Add(closeTimeout))
	sending.Wait()
	return nil
}

// enter registers a new connection. It returns false if the forwarder is shutting down.
func (f *forwarder) enter() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return false
	}
	f.active.Add(1)
	return true
}

// wait blocks new connections and waits for the existing ones to finish.
func (f *forwarder) wait() {
	f.mu.Lock()
	f.ended = true
	f.mu.Unlock()
	f.active.Wait()
}

// onlyReader hides everything but Read.
type onlyReader struct{ io.Reader }

// wantsTunnel reports whether the client tunnels SPDY through a WebSocket, as kubectl does.
func wantsTunnel(r *http.Request) bool {
	return websocket.IsWebSocketUpgrade(r) &&
		slices.Contains(websocket.Subprotocols(r), portforward.WebsocketsSPDYTunnelingPortForwardV1)
}

// tunnel accepts the WebSocket, and presents the SPDY connection inside it as a request that can be hijacked. It returns
// nil values if the upgrade fails.
func tunnel(w http.ResponseWriter, r *http.Request) (http.ResponseWriter, *http.Request) {
	conn := accept(w, r, portforward.WebsocketsSPDYTunnelingPortForwardV1)
	if conn == nil {
		return nil, nil
	}
	inner := r.Clone(r.Context())
	inner.Header = http.Header{
		"Connection":                {"Upgrade"},
		"Upgrade":                   {"SPDY/3.1"},
		"X-Stream-Protocol-Version": {portforward.PortForwardV1Name},
	}
	return &tunnelWriter{conn: &tunnelConn{conn: conn}, header: http.Header{}}, inner
}

// tunnelWriter discards the HTTP response, because the WebSocket handshake has already sent one.
type tunnelWriter struct {
	conn   *tunnelConn
	header http.Header
}

func (w *tunnelWriter) Header() http.Header         { return w.header }
func (w *tunnelWriter) Write(p []byte) (int, error) { return len(p), nil }
func (w *tunnelWriter) WriteHeader(int)             {}

// Hijack returns the tunneled connection.
func (w *tunnelWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.conn, bufio.NewReadWriter(bufio.NewReader(w.conn), bufio.NewWriter(w.conn)), nil
}

// tunnelConn presents the messages of a WebSocket as a byte stream. One goroutine may read, and any number may write.
type tunnelConn struct {
	conn    *websocket.Conn
	message io.Reader // what is being read; nil between messages

	mu sync.Mutex // orders writes
}

func (c *tunnelConn) Read(p []byte) (int, error) {
	for {
		if c.message == nil {
			kind, message, err := c.conn.NextReader()
			if websocket.IsCloseError(err, websocket.CloseNormalClosure, websocket.CloseGoingAway, websocket.CloseAbnormalClosure) {
				return 0, io.EOF
			}
			if err != nil {
				return 0, err
			}
			if kind != websocket.BinaryMessage {
				return 0, fmt.Errorf("port-forward: expected a binary message, got type %d", kind)
			}
			c.message = message
		}
		n, err := c.message.Read(p)
		if errors.Is(err, io.EOF) {
			c.message = nil
			err = nil
		}
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
	}
}

func (c *tunnelConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.conn.WriteMessage(websocket.BinaryMessage, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close sends a close message to the client and closes the connection.
func (c *tunnelConn) Close() error {
	message := websocket.FormatCloseMessage(websocket.CloseNormalClosure, "")
	_ = c.conn.WriteControl(websocket.CloseMessage, message, time.Now().Add(closeTimeout))
	return c.conn.Close()
}

// SetDeadline bounds both directions.
func (c *tunnelConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *tunnelConn) SetReadDeadline(t time.Time) error  { return c.conn.SetReadDeadline(t) }
func (c *tunnelConn) SetWriteDeadline(t time.Time) error { return c.conn.SetWriteDeadline(t) }
func (c *tunnelConn) LocalAddr() net.Addr                { return c.conn.LocalAddr() }
func (c *tunnelConn) RemoteAddr() net.Addr               { return c.conn.RemoteAddr() }

var _ net.Conn = (*tunnelConn)(nil)
