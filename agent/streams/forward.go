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

// forwardHandler serves port-forward: any number of connections to ports of a pod, over one of the client.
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
	tunnelled := wantsTunnel(r)
	opts := &portforward.V4Options{}
	if !tunnelled {
		if opts, err = portforward.NewV4Options(r); err != nil {
			writeError(w, apierrors.NewBadRequest(err.Error()), h.log)
			return
		}
	}
	ctx, cancel := context.WithCancel(r.Context())
	f := &forwarder{ctx: ctx, network: network, log: h.log.With("pod", namespace+"/"+pod)}
	defer f.wait()
	defer cancel()
	if tunnelled {
		w, r = tunnel(w, r)
		if w == nil {
			return
		}
	}
	w = &takeover{ResponseWriter: w, ctx: ctx, ended: cancel}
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

// PortForward copies between a stream and a port until both have ended; see portforward.PortForwarder.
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
		_, _ = io.Copy(only{conn}, stream)
		_ = conn.CloseWrite()
	})
	_, err = io.Copy(stream, onlyReader{conn})
	_ = stream.Close() // no more comes; the client may still send
	if err != nil && !errors.Is(err, net.ErrClosed) {
		f.log.Debug("a forwarded connection ended early", "port", port, "error", err)
	}
	// A client that goes on sending to a process that has closed learns it when it writes; one that does not is let go.
	_ = conn.SetWriteDeadline(time.Now().Add(closeWait))
	sending.Wait()
	return nil
}

// enter counts a connection that begins, unless all end.
func (f *forwarder) enter() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return false
	}
	f.active.Add(1)
	return true
}

// wait lets no more begin, and returns when all have ended.
func (f *forwarder) wait() {
	f.mu.Lock()
	f.ended = true
	f.mu.Unlock()
	f.active.Wait()
}

// onlyReader hides everything but Read.
type onlyReader struct{ io.Reader }

// wantsTunnel reports whether a client sends the frames of SPDY in the messages of a WebSocket: kubectl's own way.
func wantsTunnel(r *http.Request) bool {
	return websocket.IsWebSocketUpgrade(r) &&
		slices.Contains(websocket.Subprotocols(r), portforward.WebsocketsSPDYTunnelingPortForwardV1)
}

// tunnel makes of a WebSocket the SPDY connection that it carries, as a request that is about to be taken over. The
// writer is nil if there is none.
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

// tunnelWriter stands for the answer that the WebSocket has given already.
type tunnelWriter struct {
	conn   *tunnelConn
	header http.Header
}

func (w *tunnelWriter) Header() http.Header         { return w.header }
func (w *tunnelWriter) Write(p []byte) (int, error) { return len(p), nil }
func (w *tunnelWriter) WriteHeader(int)             {}

// Hijack gives the connection inside.
func (w *tunnelWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.conn, bufio.NewReadWriter(bufio.NewReader(w.conn), bufio.NewWriter(w.conn)), nil
}

// tunnelConn is the bytes in the messages of a WebSocket. One goroutine reads; any may write.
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
				return 0, fmt.Errorf("port-forward: a message of type %d, which is not binary", kind)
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

// Close tells the client that no more comes, and closes.
func (c *tunnelConn) Close() error {
	_ = c.conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), time.Now().Add(closeWait))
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
