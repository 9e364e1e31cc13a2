package httpserver

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"golang.org/x/net/http2"
)

// ConfigureServer makes a net/http server use this package for HTTP/2. The server's Handler and IdleTimeout must be set.
// Canceling ctx cancels all requests, and the server's Shutdown closes idle connections. A process that runs as root must
// give such a server only the connections of clients that have authenticated in the TLS handshake.
//
// Of server.HTTP2, it uses MaxConcurrentStreams, MaxReceiveBufferPerStream and MaxReceiveBufferPerConnection. The first two
// have the defaults of net/http. Without the third, each stream may hold 64 KiB of unread body, maxWideStreams of them may
// hold more, and no number of stalled streams blocks another stream.
//
// Handlers see three differences: a response gets no automatic Content-Length, a request's trailers are dropped, and its
// context has no values from ConnContext.
func ConfigureServer(ctx context.Context, server *http.Server, log *slog.Logger) {
	config := cmp.Or(server.HTTP2, &http.HTTP2Config{})
	s := New(log)
	s.limits = limits{
		streams:        cmp.Or(config.MaxConcurrentStreams, 250),
		uploadWindow:   cmp.Or(config.MaxReceiveBufferPerStream, 1<<20),
		unreadBodies:   config.MaxReceiveBufferPerConnection,
		idle:           server.IdleTimeout,
		allowStalls:    true,
		keepAlivesFrom: manyConnections,
	}
	server.RegisterOnShutdown(s.CloseIdle)
	context.AfterFunc(ctx, s.CloseIdle)
	ctx = context.WithValue(ctx, http.ServerContextKey, server) // ReverseProxy only aborts a broken response if this is set
	server.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		http2.NextProtoTLS: func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
			ctx, cancel := context.WithCancel(context.WithValue(ctx, http.LocalAddrContextKey, conn.LocalAddr()))
			defer cancel()
			state := conn.ConnectionState()
			remote := conn.RemoteAddr().String()
			serveHTTP2(ctx, s, conn, bufio.NewReader(conn), func(ctx context.Context, w Writer, r *http.Request) {
				response := &responseWriter{stream: w.(*stream), header: http.Header{}}
				r = r.WithContext(ctx)
				r.TLS = &state
				r.RemoteAddr = remote
				r.Body = requestBody{response.stream}
				defer response.SetWriteDeadline(time.Time{})
				server.Handler.ServeHTTP(response, r) // net/http's wrappers would only add to the stack of each watch
				response.end()
			})
		},
	}
}

// requestBody is a stream whose Close interrupts a Read.
type requestBody struct{ Body }

func (b requestBody) Close() error { return b.SetReadDeadline(time.Unix(1, 0)) }

// responseWriter is the http.ResponseWriter of a stream. It supports http.ResponseController.
type responseWriter struct {
	stream *stream
	header http.Header
	// head is header as it was at WriteHeader, and nil before. Later changes of header can only be trailers.
	head   http.Header
	begun  bool        // the stream has the head, or will send it without a further change
	expiry *time.Timer // of the write deadline; guarded by the connection's lock
}

func (w *responseWriter) Header() http.Header { return w.header }

func (w *responseWriter) WriteHeader(status int) {
	switch s := w.stream; {
	case w.head != nil:
	case status < http.StatusOK:
		interim := w.header.Clone()
		delete(interim, "Content-Length")
		s.conn.locked(func() {
			if s.awaitRoom() == nil {
				s.writeFields(status, interim, false)
			}
		})
	default:
		w.head = w.header.Clone()
		s.WriteHead(status, w.head)
	}
}

func (w *responseWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if !w.begun && len(p) > 0 {
		w.begun = true
		if _, typed := w.head["Content-Type"]; !typed && w.head.Get("Content-Encoding") == "" {
			w.head.Set("Content-Type", http.DetectContentType(p))
		}
	}
	return w.stream.Write(p)
}

func (w *responseWriter) Flush() { _ = w.FlushError() }

func (w *responseWriter) FlushError() error {
	w.WriteHeader(http.StatusOK)
	w.begun = true
	return w.stream.Flush()
}

func (w *responseWriter) SetReadDeadline(t time.Time) error { return w.stream.SetReadDeadline(t) }

// SetWriteDeadline resets the stream at t, even if no write is under way then. That also interrupts a write that waits for
// a window, or for a client that has stopped reading from the connection. Any goroutine may call it.
func (w *responseWriter) SetWriteDeadline(t time.Time) error {
	s := w.stream
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if w.expiry != nil {
		w.expiry.Stop()
	}
	if !t.IsZero() && !s.closed {
		w.expiry = time.AfterFunc(time.Until(t), func() { s.conn.locked(func() { s.reset(http2.ErrCodeInternal) }) })
	}
	return nil
}

func (w *responseWriter) EnableFullDuplex() error { return nil }

// end completes the response. It sends the trailers that the head declared, and the headers that have http.TrailerPrefix.
func (w *responseWriter) end() {
	w.WriteHeader(http.StatusOK)
	trailer := http.Header{}
	for _, names := range w.head["Trailer"] {
		for name := range strings.SplitSeq(names, ",") {
			name = http.CanonicalHeaderKey(strings.TrimSpace(name))
			trailer[name] = w.header[name]
		}
	}
	for name, values := range w.header {
		if name, ok := strings.CutPrefix(name, http.TrailerPrefix); ok {
			trailer[name] = values
		}
	}
	w.stream.End(trailer)
}
