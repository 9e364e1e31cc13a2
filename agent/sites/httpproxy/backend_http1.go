package httpproxy

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/httpserver"
)

const (
	// watchAfter is how long a request waits before it starts watching its context. Most responses arrive sooner and avoid
	// that cost. The delay also keeps a client from closing backend connections as fast as it can reset its streams.
	watchAfter = 250 * time.Millisecond
	// probeAfter is the idle time after which a connection is checked even for an idempotent request.
	probeAfter = 20 * time.Millisecond
	// freshFor is the idle time after which a connection takes only requests that can be repeated. It is shorter than the
	// idle timeouts of backends, which may close a connection just as a request arrives.
	freshFor = 500 * time.Millisecond
)

var errHeadTooLarge = errors.New("the backend's headers are too large")

// backendConn is an HTTP/1.1 connection to a backend. The request's goroutine writes and reads it; only a streamed body
// needs a second goroutine.
type backendConn struct {
	conn       net.Conn
	reader     *bufio.Reader
	endpoint   *endpoint
	tlsID      string
	idleSince  time.Time
	ackTimeout time.Duration // as it is set in the socket

	// These fields belong to the current request.
	ctx           context.Context
	unwatch       func() bool    // set while canceling ctx closes the connection
	fallback      *fallback      // nil once the head of the response has arrived
	responseWatch *responseWatch // nil unless the head is late
	readTimeout   time.Duration
	received      int64
	readLimit     int64
	readErr       error                     // the first one; after a reset, further reads would report a plain EOF
	written       int                       // by the request's first write
	uploadEnd     atomic.Pointer[uploadEnd] // nil while the body is streamed
}

type uploadEnd struct {
	at  time.Time
	err error
}

var noUpload uploadEnd

// roundTripHTTP1 sends a request, and replaces a pooled connection that the backend has closed.
func (e *endpoint) roundTripHTTP1(ctx context.Context, b *backend, o *outbound) (*http.Response, error) {
	for {
		c := e.pool.take(b.tlsID)
		if c == nil {
			break
		}
		idle := time.Since(c.idleSince)
		if idle > e.config.freshFor && !(o.idempotent() && o.body.inMemory()) {
			c.close() // the new connection takes its place in the pool
			break
		}
		needsProbe := o.body != nil || !o.idempotent() || idle > probeAfter
		// A socket with an error is not quiet either, so it is closed and the next one is tried.
		if needsProbe && !c.quiet() {
			c.close()
			continue
		}
		answer, err := c.roundTrip(ctx, o)
		if err == nil {
			return answer, nil
		}
		// The request may go to a new connection if this one was merely stale, and sending it again is harmless.
		closedWithoutResponse := c.received == 0 && !isTimeout(err) && !isDeadHost(err)
		stale := closedWithoutResponse && (o.idempotent() || c.undelivered())
		c.release(false)
		if !stale || ctx.Err() != nil || o.body.broken() || !o.body.replayable() {
			return nil, err
		}
		break
	}
	conn, err := e.connect(ctx, o.fallback, o.timeouts.Connect, b.tls, "http/1.1")
	if err != nil {
		return nil, err
	}
	c := &backendConn{conn: conn, endpoint: e, tlsID: b.tlsID}
	c.reader = bufio.NewReader(c)
	answer, err := c.roundTrip(ctx, o)
	if err != nil {
		c.release(false)
	}
	return answer, err
}

// roundTrip sends a request and reads the head of its response. If it fails, the caller must call release, which closes the
// connection and so stops any upload.
func (c *backendConn) roundTrip(ctx context.Context, o *outbound) (*http.Response, error) {
	c.fallback = &o.fallback
	answer, err := c.exchange(ctx, o)
	abandoned := c.responseWatch.stop()
	c.fallback = nil
	c.responseWatch = nil
	if abandoned {
		return nil, errNodeSilent
	}
	return answer, err
}

func (c *backendConn) exchange(ctx context.Context, o *outbound) (answer *http.Response, err error) {
	o.turn.end()
	c.ctx = ctx
	c.readTimeout = o.timeouts.Read
	c.received = 0
	c.readLimit = httpserver.MaxHeaderBytes
	streamed := o.body != nil && (o.body.length < 0 || !o.body.inMemory())
	_, hasDeadline := ctx.Deadline()
	shortReadTimeout := c.readTimeout > 0 && c.readTimeout < watchAfter
	if hasDeadline || streamed || shortReadTimeout {
		c.watch(watchAfter)
	}
	buffer := buffers.Get().(*[bufferSize]byte)
	message := o.appendHead(buffer[:0])
	if o.body != nil && !streamed {
		message = append(message, o.body.kept...)
	}
	c.expectAcks(!streamed && len(message) <= smallMessage) // best effort; it only helps to detect a dead host
	sendTimeout := cmp.Or(o.timeouts.Send, httpserver.StallTimeout)
	c.uploadEnd.Store(&noUpload)
	c.written, err = c.write(message, sendTimeout)
	buffers.Put(buffer)
	if err != nil {
		return nil, err
	}
	if streamed {
		c.uploadEnd.Store(nil)
		go c.upload(o.body, sendTimeout) // stores its error in c.uploadEnd
	}
	// A read would find nothing yet. On a busy node the response has arrived once the other requests have had their turn, which saves
	// a system call and a wait in the poller.
	runtime.Gosched()
	if answer, err = c.readHead(o); err != nil {
		if end := c.uploadEnd.Load(); end != nil && end.err != nil {
			err = end.err // a failed upload explains why there is no response
		}
		return nil, err
	}
	c.readLimit = math.MaxInt64
	// After a rejected upgrade the backend may be in any state.
	answer.Body = &http1Body{conn: c, body: answer.Body, keep: !answer.Close && o.upgrade == "", ended: answer.Body == http.NoBody}
	return answer, nil
}

// expectAcks turns the timeout for TCP acknowledgments on or off. See setAckTimeout.
func (c *backendConn) expectAcks(expected bool) {
	var timeout time.Duration
	if expected {
		timeout = c.endpoint.config.ackTimeout
	}
	if timeout != c.ackTimeout {
		c.ackTimeout = timeout
		setAckTimeout(c.conn, timeout)
	}
}

func (c *backendConn) readHead(o *outbound) (*http.Response, error) {
	var asked *http.Request
	if o.method == http.MethodHead {
		asked = &http.Request{Method: http.MethodHead}
	}
	for { // readLimit also bounds the number of 1xx responses
		answer, err := http.ReadResponse(c.reader, asked)
		if err != nil {
			return nil, err
		}
		switch status := answer.StatusCode; {
		case status >= 200, status == http.StatusSwitchingProtocols && o.upgrade != "":
			return answer, nil
		case status < 100 || status == http.StatusSwitchingProtocols:
			return nil, fmt.Errorf("the backend answered with the unexpected status %d", status)
		}
	}
}

func (c *backendConn) write(p []byte, timeout time.Duration) (int, error) {
	c.conn.SetWriteDeadline(time.Now().Add(timeout))
	return c.conn.Write(p)
}

// upload streams a body while the request's goroutine waits for the response, which may come early. It stops at the first
// error and stores it in c.uploadEnd, where roundTrip and release find it.
func (c *backendConn) upload(body *requestBody, timeout time.Duration) {
	const margin = 8 // for a chunk's size before the data, and for the last chunk after it
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	reader := bodyReader{body: body}
	var readErr, writeErr error
	for readErr == nil && writeErr == nil {
		var n int
		n, readErr = reader.Read(buffer[margin : bufferSize-margin])
		data := buffer[margin : margin+n]
		if body.length < 0 && n > 0 {
			size := strconv.FormatInt(int64(n), 16) + "\r\n"
			data = append(buffer[margin-len(size):margin+n], "\r\n"...)
			copy(data, size)
		}
		if body.length < 0 && readErr == io.EOF {
			data = append(data, "0\r\n\r\n"...)
		}
		if len(data) > 0 {
			_, writeErr = c.write(data, timeout)
		}
	}
	if readErr == io.EOF {
		readErr = nil
	}
	end := &uploadEnd{at: time.Now(), err: readErr}
	if readErr == nil {
		end.err = writeErr
	}
	c.uploadEnd.Store(end)
	if readErr != nil || isTimeout(writeErr) { // after other write errors, an early response may still be waiting to be read
		c.close()
	}
}

// watch starts to watch the request's context. If the response has not begun after the delay, it watches the pod's node too.
func (c *backendConn) watch(delay time.Duration) {
	c.unwatch = context.AfterFunc(c.ctx, c.close)
	if c.fallback != nil {
		c.responseWatch = c.fallback.watchResponse(c.endpoint, c.conn, delay, c.abort)
	}
}

// Read reads the response within the read timeout, which does not run during an upload.
func (c *backendConn) Read(p []byte) (int, error) {
	if c.readErr != nil {
		return 0, c.readErr
	}
	if c.received >= c.readLimit {
		return 0, errHeadTooLarge
	}
	since := time.Now()
	for {
		var deadline time.Time
		if c.unwatch == nil {
			deadline = since.Add(watchAfter)
		} else if c.readTimeout > 0 {
			deadline = since.Add(c.readTimeout)
		}
		c.conn.SetReadDeadline(deadline) // fails only on a closed connection, whose read fails too
		n, err := c.conn.Read(p)
		c.received += int64(n)
		if n > 0 {
			return n, nil // if the connection has also failed, the next Read reports that
		}
		// Any error but a timeout is final. After a timeout, read again if the deadline was only the cue to start watching
		// the context, or if the upload has used up part of the time.
		switch end := c.uploadEnd.Load(); {
		case !errors.Is(err, os.ErrDeadlineExceeded):
			c.readErr = err
			return 0, err
		case c.unwatch == nil:
			c.watch(0)
		case end == nil: // the upload is still running
			since = time.Now()
		case end.at.After(since):
			since = end.at
		default:
			c.readErr = err
			return 0, err
		}
	}
}

// quiet reports whether the backend has neither closed an idle connection nor written to it.
func (c *backendConn) quiet() bool {
	quiet := true
	control(c.conn, func(fd int) {
		_, _, err := unix.Recvfrom(fd, make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		quiet = err == unix.EAGAIN
	})
	return quiet
}

// undelivered reports whether the backend closed the connection before the request arrived: its FIN acknowledged no
// byte of the request. A reset proves nothing, because the kernel ignores a reset's acknowledgement. If the socket cannot
// be queried, a request that was at least partly written counts as delivered.
func (c *backendConn) undelivered() bool {
	undelivered := c.written == 0
	if c.readErr == io.EOF && c.uploadEnd.Load() == &noUpload {
		control(c.conn, func(fd int) {
			unacknowledged, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
			undelivered = err == nil && unacknowledged >= c.written
		})
	}
	return undelivered
}

// release ends a request. It pools the connection only if both directions are exactly at the end of a message.
func (c *backendConn) release(reusable bool) {
	if c.unwatch != nil && !c.unwatch() {
		reusable = false
	}
	c.ctx = nil
	c.unwatch = nil
	if end := c.uploadEnd.Load(); reusable && end != nil && end.err == nil && c.reader.Buffered() == 0 {
		c.endpoint.pool.put(c)
	} else {
		c.close()
	}
}

func (c *backendConn) close() { withoutTLS(c.conn).Close() }

// abort closes the connection with a reset. Otherwise the kernel would still deliver the request if the node came back.
func (c *backendConn) abort() {
	control(c.conn, func(fd int) { unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) })
	c.close()
}

// http1Body is the body of an HTTP/1.1 response. Reaching its end releases the connection, so the next request finds it in
// the pool.
type http1Body struct {
	conn        *backendConn
	body        io.Reader
	keep, ended bool
}

func (b *http1Body) Read(p []byte) (int, error) {
	if b.conn == nil {
		return 0, io.EOF
	}
	n, err := b.body.Read(p)
	if err == io.EOF {
		b.ended = true
		b.Close() // releases the connection, and cannot fail
	} else if err != nil {
		b.keep = false
	}
	return n, err
}

func (b *http1Body) Close() error {
	if b.conn != nil {
		b.conn.release(b.keep && b.ended)
		b.conn = nil
	}
	return nil
}
