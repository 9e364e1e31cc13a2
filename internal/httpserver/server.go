package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"
)

// The limits for clients. docs/network/http.md lists them.
const (
	HeaderTimeout  = 10 * time.Second // from a request's first byte to the end of its headers
	StallTimeout   = 60 * time.Second // for one write
	MaxHeaderBytes = 64 << 10

	idleTimeout = 75 * time.Second // between requests
	// lingerTimeout is how long input is discarded before a close. Unread input would reset the connection, and the
	// client could lose the answer.
	lingerTimeout = 5 * time.Second
	// requestGrace is how long a closing server still waits for an HTTP/1.1 request after a handshake or a response.
	requestGrace   = time.Second
	maxIdleWorkers = 256
)

// Handler responds to a request. ctx is canceled when the client disconnects. If r.ContentLength is not zero, r.Body is a
// Body. If the handler returns without calling End, the client sees an aborted response.
type Handler func(ctx context.Context, w Writer, r *http.Request)

// Body may be read by any one goroutine, until the handler returns. A deadline in the past interrupts a read.
type Body interface {
	io.Reader
	SetReadDeadline(time.Time) error
}

// Writer writes a response. Data may wait in a buffer until Flush or End.
type Writer interface {
	// WriteHead must be called first, with a three-digit status. "Connection: close" closes the connection gracefully.
	WriteHead(status int, header http.Header)
	io.Writer
	Flush() error
	End(trailer http.Header)
}

// Upgrader is implemented by the Writer of HTTP/1.1.
type Upgrader interface {
	// Upgrade answers 101. The handler may use the connection, through the reader, until it returns.
	Upgrade(protocol string, header http.Header) (net.Conn, io.Reader, error)
}

// Speller is implemented by the Writer of HTTP/1.1.
type Speller interface {
	// Spellings returns the request's header names that have a capital inside a word, such as SOAPAction.
	Spellings() []string
}

// limits are the bounds of an HTTP/2 connection that differ between servers.
type limits struct {
	streams      int
	uploadWindow int // of a wide stream
	unreadBodies int // bytes of all streams together; if it is zero, only the streams' windows limit them
	idle         time.Duration
	allowStalls  bool // a client may stop reading for longer than StallTimeout
	// keepAlivesFrom is the number of connections from which the server sends keep-alives. Zero means never.
	keepAlivesFrom int32
}

// Server holds what connections share.
type Server struct {
	limits               limits
	log                  *slog.Logger
	draining, closing    context.Context
	drain, close         context.CancelFunc
	work                 chan *stream
	idleWorkers          atomic.Int32
	connections          atomic.Int32      // of HTTP/2
	canonical, lowercase map[string]string // of common header names
}

// New returns a server. CloseIdle releases it.
func New(log *slog.Logger) *Server {
	s := &Server{log: log, work: make(chan *stream), canonical: map[string]string{}, lowercase: map[string]string{}}
	s.limits = limits{streams: maxStreams, uploadWindow: wideWindow, idle: idleTimeout}
	s.closing, s.close = context.WithCancel(context.Background())
	s.draining, s.drain = context.WithCancel(s.closing)
	for name := range strings.FieldsSeq(`accept accept-encoding accept-language accept-ranges audit-id authorization cache-control
		content-encoding content-length content-type cookie date etag grpc-status if-none-match last-modified location origin
		priority referer sec-fetch-dest sec-fetch-mode sec-fetch-site server set-cookie strict-transport-security te user-agent vary`) {
		canonical := http.CanonicalHeaderKey(name)
		s.canonical[name] = canonical
		s.lowercase[canonical] = name
	}
	return s
}

// Drain asks clients to disconnect, but still serves all their requests.
func (s *Server) Drain() { s.drain() }

// CloseIdle closes each connection as soon as no request is running or about to arrive on it.
func (s *Server) CloseIdle() { s.close() }

// Closing returns a context that ends with CloseIdle.
func (s *Server) Closing() context.Context { return s.closing }

// Serve serves a connection and closes it. A TLS connection must have finished its handshake.
func (s *Server) Serve(conn net.Conn, handler Handler) {
	defer conn.Close()
	defer s.recoverPanic()
	secure, isTLS := conn.(*tls.Conn)
	if isTLS && secure.ConnectionState().NegotiatedProtocol == "h2" {
		serveHTTP2(context.Background(), s, conn, bufio.NewReader(conn), handler)
	} else {
		serveHTTP1(s, conn, !isTLS, handler)
	}
}

// recoverPanic keeps a bug in one request from crashing the process. A handler may panic with http.ErrAbortHandler to abort
// its response, which is not logged.
func (s *Server) recoverPanic() {
	if value := recover(); value != nil && value != http.ErrAbortHandler {
		s.log.Error("a request hit a bug; please report it", "error", value, "stack", string(debug.Stack()))
	}
}

// start runs a stream's handler. It prefers a goroutine whose stack has grown already.
func (s *Server) start(st *stream) {
	select {
	case s.work <- st:
	default:
		go s.runWorker(st)
	}
}

func (s *Server) runWorker(st *stream) {
	defer s.recoverPanic()
	for st != nil {
		st.run()
		st = nil
		if s.idleWorkers.Add(1) <= maxIdleWorkers {
			select {
			case st = <-s.work:
			case <-s.closing.Done():
			}
		}
		s.idleWorkers.Add(-1)
	}
}

// output collects bytes for one write. It holds a buffer only while it has bytes.
type output struct{ buffer *bytes.Buffer }

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func (o *output) open() *bytes.Buffer {
	if o.buffer == nil {
		o.buffer = buffers.Get().(*bytes.Buffer)
	}
	return o.buffer
}

func (o *output) Write(p []byte) (int, error) { return o.open().Write(p) }

func (o *output) len() int {
	if o.buffer == nil {
		return 0
	}
	return o.buffer.Len()
}

// sendTo writes the bytes within StallTimeout.
func (o *output) sendTo(conn net.Conn) error {
	conn.SetWriteDeadline(time.Now().Add(StallTimeout))
	return o.writeTo(conn)
}

func (o *output) writeTo(conn net.Conn) error {
	if o.len() == 0 {
		return nil
	}
	// The buffer goes back to the pool even if the write fails.
	_, err := conn.Write(o.buffer.Bytes())
	o.buffer.Reset()
	buffers.Put(o.buffer)
	o.buffer = nil
	return err
}

// CloseWrite closes the sending direction of a connection, or the whole connection if it does not support that.
func CloseWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return conn.Close()
}

// connectionSpecific lists the headers of RFC 9113, section 8.2.2.
func connectionSpecific(name string) bool {
	return name == "Connection" || name == "Keep-Alive" || name == "Proxy-Connection" || name == "Transfer-Encoding" || name == "Upgrade"
}

// eachField calls send for each header field, skipping invalid and connection-specific fields.
func eachField(h http.Header, send func(name, value string)) {
	for name, values := range h {
		for _, value := range values {
			if !connectionSpecific(name) && httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value) {
				send(name, value)
			}
		}
	}
}

func asksToClose(h http.Header) bool {
	return httpguts.HeaderValuesContainsToken(h["Connection"], "close")
}

func expectsContinue(h http.Header) bool {
	return httpguts.HeaderValuesContainsToken(h["Expect"], "100-continue")
}

// HasBody reports whether a response may have a body.
func HasBody(method string, status int) bool {
	return method != http.MethodHead && status != http.StatusNoContent && status != http.StatusNotModified
}

func date() string { return time.Now().UTC().Format(http.TimeFormat) }
