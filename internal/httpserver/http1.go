package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"
)

// watchAfter is how long a request runs before a goroutine starts to watch for a client disconnect. Most requests finish
// sooner, and never pay for that goroutine.
const watchAfter = 250 * time.Millisecond

// maxSpellings limits how many header names keep their original spelling, which bounds the work for each forwarded header.
const maxSpellings = 32

var errHeadTooLarge = errors.New("the request's headers are too large")

type http1Conn struct {
	server *Server
	conn   net.Conn
	reader *bufio.Reader
	cancel context.CancelFunc // cancels the handler's context when the client disconnects

	inHead       bool
	head         []byte // what the parser got while inHead was set
	headDeadline time.Time
	headErr      error

	spellings []string // of the current request

	watchTimer *time.Timer
	watcher    sync.WaitGroup
	bodyEnded  atomic.Bool

	mu           sync.Mutex
	idleSince    time.Time // zero during a request
	mayWatch     bool
	owesContinue bool
}

func serveHTTP1(s *Server, conn net.Conn, mayBeHTTP2 bool, handler Handler) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c := &http1Conn{server: s, conn: conn, cancel: cancel}
	c.reader = bufio.NewReader(c)
	c.watchTimer = time.AfterFunc(time.Hour, c.watch)
	c.watchTimer.Stop()
	defer context.AfterFunc(s.closing, c.interruptIdle)()
	if !c.awaitRequest(HeaderTimeout) {
		return
	}
	if start, _ := c.reader.Peek(4); mayBeHTTP2 && string(start) == "PRI " {
		serveHTTP2(context.Background(), s, conn, c.reader, handler)
		return
	}
	w := new(http1Writer)
	for {
		r, status := c.readRequest()
		if r == nil {
			*w = http1Writer{conn: c, closeAfter: true}
			w.WriteHead(status, http.Header{"Content-Type": {"text/plain"}})
			fmt.Fprintln(w, status, http.StatusText(status))
			w.End(nil)
			c.linger()
			return
		}
		*w = http1Writer{conn: c, method: r.Method, isHTTP11: r.ProtoMinor > 0, closeAfter: r.Close}
		c.bodyEnded.Store(false)
		if r.ContentLength == 0 {
			c.endBody()
		} else {
			c.owesContinue = w.isHTTP11 && expectsContinue(r.Header)
			conn.SetReadDeadline(time.Time{})
			r.Body = &http1Body{conn: c, body: r.Body}
		}
		handler(ctx, w, r)
		c.stopWatching()
		if !w.ended || w.closeAfter {
			if w.ended && (!r.Close || !c.bodyEnded.Load()) {
				c.linger()
			}
			return
		}
		if ctx.Err() != nil || !c.awaitRequest(idleTimeout) {
			return
		}
	}
}

// awaitRequest waits for the first byte of the next request, and reports whether it arrived.
func (c *http1Conn) awaitRequest(timeout time.Duration) bool {
	now := time.Now()
	// Setting a deadline fails only on a closed connection, and then Peek fails too. Any read error counts as no request.
	c.conn.SetReadDeadline(now.Add(timeout))
	c.setIdle(now)
	defer c.setIdle(time.Time{})
	if c.server.closing.Err() != nil {
		c.interruptIdle()
	}
	for range 5 { // old clients send an empty line after a body
		next, err := c.reader.Peek(1)
		if err != nil {
			return false
		}
		if next[0] != '\r' && next[0] != '\n' {
			return true
		}
		// Discard cannot fail, because Peek has buffered the byte.
		c.reader.Discard(1)
	}
	return false
}

func (c *http1Conn) setIdle(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idleSince = since
}

// interruptIdle shortens the wait of an idle connection to requestGrace, because the server is closing.
func (c *http1Conn) interruptIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.idleSince.IsZero() {
		c.conn.SetReadDeadline(c.idleSince.Add(requestGrace))
	}
}

// Read reads from the connection. While a request's head is being parsed, it also enforces the head's size limit and
// timeout, and keeps the raw bytes for reviewHead.
func (c *http1Conn) Read(p []byte) (n int, err error) {
	if !c.inHead {
		return c.conn.Read(p)
	}
	if c.headDeadline.IsZero() {
		c.headDeadline = time.Now().Add(HeaderTimeout)
		// This fails only on a closed connection, and then the read fails too.
		c.conn.SetReadDeadline(c.headDeadline)
	}
	err = errHeadTooLarge
	if len(c.head) < MaxHeaderBytes {
		n, err = c.conn.Read(p)
	}
	c.head = append(c.head, p[:n]...)
	// readRequest chooses the status from headErr, because the parser may replace the error with its own.
	c.headErr = err
	return n, err
}

// readRequest returns the next request, or nil and the status with which to reject it.
func (c *http1Conn) readRequest() (*http.Request, int) {
	// Peeking at bytes that are already buffered cannot fail.
	buffered, _ := c.reader.Peek(c.reader.Buffered())
	c.inHead = true
	c.head = append(c.head[:0], buffered...)
	c.headDeadline = time.Time{}
	// ReadRequest reads through c.Read, which leaves its error in c.headErr.
	r, err := http.ReadRequest(c.reader)
	head := c.head[:len(c.head)-c.reader.Buffered()]
	c.inHead = false
	if len(c.head) > c.reader.Size() {
		c.head = nil
	}
	switch {
	case c.headErr == errHeadTooLarge:
		return nil, http.StatusRequestHeaderFieldsTooLarge
	case errors.Is(c.headErr, os.ErrDeadlineExceeded):
		return nil, http.StatusRequestTimeout
	case err == nil && r.ProtoMajor != 1:
		return nil, http.StatusHTTPVersionNotSupported
	case err != nil || !c.reviewHead(head, r):
		return nil, http.StatusBadRequest
	}
	return r, 0
}

// reviewHead rejects requests that net/http would silently repair, because a load balancer in front may have repaired them
// differently. These are requests with bare line feeds, folded lines, spaces in header names, or more than one header that
// gives the body's length. In the same pass it undoes two changes that net/http makes: it records the original spelling of
// header names, and removes the Cache-Control header that net/http adds for "Pragma: no-cache".
func (c *http1Conn) reviewHead(head []byte, r *http.Request) (unambiguous bool) {
	var lengths, encodings, cacheControls int
	c.spellings = nil
	rest := head
	for isRequestLine := true; len(rest) > 0; isRequestLine = false {
		end := bytes.IndexByte(rest, '\n')
		if end < 1 || rest[end-1] != '\r' || rest[0] == ' ' || rest[0] == '\t' {
			return false
		}
		name := rest[:max(0, bytes.IndexByte(rest[:end], ':'))]
		is := func(other string) bool { return len(name) == len(other) && bytes.EqualFold(name, []byte(other)) }
		rest = rest[end+1:]
		switch {
		case isRequestLine:
		case is("content-length"):
			lengths++
		case is("transfer-encoding"):
			encodings++
		case is("cache-control"):
			cacheControls++
		case hasInnerCapital(name) && len(c.spellings) < maxSpellings:
			c.spellings = append(c.spellings, string(name))
		}
	}
	for name := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return false
		}
		if name == "Cache-Control" && cacheControls == 0 {
			delete(r.Header, name)
		}
	}
	if r.ProtoMinor == 0 {
		return lengths <= 1 && encodings == 0
	}
	return lengths+encodings <= 1 && r.Host != ""
}

func hasInnerCapital(name []byte) bool {
	for i := 1; i < len(name); i++ {
		if 'A' <= name[i] && name[i] <= 'Z' && name[i-1] != '-' {
			return true
		}
	}
	return false
}

// endBody records that the whole request has been read, so the watcher may use the reader.
func (c *http1Conn) endBody() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mayWatch = true
	c.watcher.Add(1)
	c.watchTimer.Reset(watchAfter)
	c.bodyEnded.Store(true)
}

// watch cancels the handler's context if the client disconnects. It blocks until input arrives or stopWatching interrupts it.
func (c *http1Conn) watch() {
	defer c.watcher.Done()
	c.mu.Lock()
	wanted := c.mayWatch
	// This fails only on a closed connection, and then Peek fails too.
	c.conn.SetReadDeadline(time.Time{})
	c.mu.Unlock()
	if wanted {
		// A deadline error is the interruption from stopWatching. Any other error means that the client is gone.
		if _, err := c.reader.Peek(1); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			c.cancel()
		}
	}
}

// stopWatching stops the watcher and waits for it, so that the caller has the reader to itself.
func (c *http1Conn) stopWatching() {
	c.mu.Lock()
	if c.watchTimer.Stop() {
		c.watcher.Done()
	} else if c.mayWatch {
		c.conn.SetReadDeadline(time.Unix(1, 0))
	}
	c.mayWatch = false
	c.mu.Unlock()
	c.watcher.Wait()
}

// settleContinue sends "100 Continue" if the client waits for it and the body is wanted. Later calls do nothing.
func (c *http1Conn) settleContinue(wanted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owesContinue && wanted {
		var out output
		out.open().WriteString("HTTP/1.1 100 Continue\r\n\r\n")
		if out.sendTo(c.conn) != nil {
			c.conn.Close()
		}
	}
	c.owesContinue = false
}

// linger stops sending and discards input for a while. See lingerTimeout.
// It ignores errors, because the connection is about to be closed.
func (c *http1Conn) linger() {
	CloseWrite(c.conn)
	c.conn.SetReadDeadline(time.Now().Add(lingerTimeout))
	io.Copy(io.Discard, c.conn)
}

type http1Body struct {
	conn *http1Conn
	body io.Reader
	err  error // sticky, because net/http would report a clean EOF after a broken body
}

// Read keeps the first error, including io.EOF, in b.err, and returns it from every later call.
func (b *http1Body) Read(p []byte) (n int, err error) {
	if b.err == nil {
		// If "100 Continue" cannot be sent, settleContinue closes the connection, and the read fails.
		b.conn.settleContinue(true)
		n, b.err = b.body.Read(p)
		if b.err == io.EOF {
			b.conn.endBody()
		}
	}
	return n, b.err
}

func (b *http1Body) SetReadDeadline(t time.Time) error { return b.conn.conn.SetReadDeadline(t) }
func (b *http1Body) Close() error                      { return nil }
