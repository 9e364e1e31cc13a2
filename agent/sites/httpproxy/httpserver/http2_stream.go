package httpserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

var errStreamClosed = errors.New("the client's stream is closed")

// stream is the Body and the Writer of one request of HTTP/2. Its unexported methods, except run, need the connection's lock.
type stream struct {
	conn      *http2Conn
	id        uint32
	handler   Handler
	request   http.Request
	ctx       context.Context
	cancel    context.CancelFunc
	closed    bool
	headBytes int

	readable     sync.Cond
	body         bytes.Buffer
	expected     int64 // the rest of Content-Length, or -1
	bodyEnded    bool
	owesContinue bool
	inflow       inflow
	readDeadline time.Time

	status     int
	header     http.Header
	answered   bool // the answer has ended before the request
	headSent   bool
	sendWindow int64
}

func (s *stream) run() {
	defer s.conn.locked(func() {
		if s.answered {
			s.discardBody()
		}
		s.conn.handlers--
		s.conn.headBytes -= s.headBytes
		s.reset(http2.ErrCodeInternal)
	})
	if s.ctx.Err() == nil {
		s.handler(s.ctx, s, &s.request)
	}
}

// discardBody lets the client end its upload after an early answer. Some clients drop an answer that a reset follows at once.
func (s *stream) discardBody() {
	for deadline := time.Now().Add(uploadGrace); !s.closed; {
		s.consumed(s.body.Len())
		s.body = bytes.Buffer{}
		switch {
		case s.bodyEnded:
			s.close()
		case time.Until(deadline) <= 0:
			s.reset(http2.ErrCodeNo)
		default:
			s.conn.waitUntil(&s.readable, deadline)
		}
	}
}

func (s *stream) reset(code http2.ErrCode) {
	if !s.closed {
		s.conn.sendReset(s.id, code)
		s.close()
	}
}

func (s *stream) close() {
	c := s.conn
	c.refund(0, &c.inflow, s.body.Len())
	s.closed, s.body = true, bytes.Buffer{}
	s.cancel()
	s.readable.Broadcast()
	c.room.Broadcast()
	if delete(c.streams, s.id); len(c.streams) == 0 {
		if c.idleSince = time.Now(); c.goingAway {
			c.close()
		}
	}
}

// receive takes a part of the body.
func (s *stream) receive(data []byte, last bool) error {
	s.body.Write(data) // first, so that a reset refunds it
	if s.bodyEnded {
		return s.conn.refuse(s.id, http2.ErrCodeStreamClosed)
	}
	if s.expected >= 0 {
		if s.expected -= int64(len(data)); s.expected < 0 || last && s.expected > 0 {
			return s.conn.refuse(s.id, http2.ErrCodeProtocol)
		}
	}
	s.bodyEnded = last
	s.readable.Broadcast()
	return nil
}

func (s *stream) consumed(n int) {
	if s.conn.refund(0, &s.conn.inflow, n); !s.bodyEnded {
		s.conn.refund(s.id, &s.inflow, n)
	}
}

// waitUntil waits for a signal or the deadline, if there is one.
func (c *http2Conn) waitUntil(signal *sync.Cond, deadline time.Time) {
	if !deadline.IsZero() {
		defer time.AfterFunc(time.Until(deadline), func() { c.locked(signal.Broadcast) }).Stop()
	}
	c.flush()
	signal.Wait()
}

func (s *stream) Read(p []byte) (int, error) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.owesContinue && !s.headSent && !s.closed {
		s.owesContinue = false
		s.writeFields(http.StatusContinue, nil, false)
	}
	for !s.closed && !s.answered && !s.bodyEnded && s.body.Len() == 0 {
		if !s.readDeadline.IsZero() && time.Until(s.readDeadline) <= 0 {
			return 0, os.ErrDeadlineExceeded
		}
		c.waitUntil(&s.readable, s.readDeadline)
	}
	if s.closed || s.answered {
		return 0, errStreamClosed
	}
	n, _ := s.body.Read(p)
	s.consumed(n)
	c.flush()
	if s.body.Len() > 0 {
		return n, nil
	}
	if s.body.Cap() > 4*frameSize {
		s.body = bytes.Buffer{} // or each stream could keep a buffer of its whole window
	}
	if s.bodyEnded {
		return n, io.EOF
	}
	return n, nil
}

func (s *stream) SetReadDeadline(t time.Time) error {
	s.conn.locked(func() {
		s.readDeadline = t
		s.readable.Broadcast()
	})
	return nil
}

func (s *stream) Close() error { return nil }

// WriteHead only keeps the head. An answer without a body then fits one frame, as gRPC requires of its errors.
func (s *stream) WriteHead(status int, header http.Header) {
	if s.status, s.header = status, header; status == http.StatusNoContent {
		delete(header, "Content-Length")
	}
}

// writeFields writes a head, or trailers if status is zero.
func (s *stream) writeFields(status int, h http.Header, last bool) {
	c := s.conn
	if status != 0 {
		c.encoder.WriteField(hpack.HeaderField{Name: ":status", Value: strconv.Itoa(status)})
		if _, set := h["Date"]; !set {
			c.encoder.WriteField(hpack.HeaderField{Name: "date", Value: date()})
		}
	}
	eachField(h, func(name, value string) {
		lower, common := c.server.lowercase[name]
		if !common {
			lower = strings.ToLower(name)
		}
		c.encoder.WriteField(hpack.HeaderField{Name: lower, Value: value, Sensitive: lower == "set-cookie"})
	})
	c.credit.earn()
	if c.block.Len() == 0 {
		c.framer.WriteData(s.id, last, nil)
		return
	}
	part := c.block.Next(frameSize)
	c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: s.id, BlockFragment: part, EndStream: last, EndHeaders: c.block.Len() == 0})
	for c.block.Len() > 0 {
		part = c.block.Next(frameSize)
		c.framer.WriteContinuation(s.id, c.block.Len() == 0, part)
	}
	c.block.Reset()
}

// sendHead waits for room in the output, and sends the head if that is still due. It fails if the stream is closed.
func (s *stream) sendHead(last bool) error {
	for !s.closed && s.conn.out.len() >= flushAt {
		s.conn.waitUntil(&s.conn.room, time.Time{}) // the connection's write has a deadline
	}
	if s.closed {
		return errStreamClosed
	}
	if !s.headSent {
		s.headSent = true
		if s.writeFields(s.status, s.header, last); asksToClose(s.header) {
			s.conn.goAway()
		}
	}
	return nil
}

func (s *stream) Write(p []byte) (written int, err error) {
	if !HasBody(s.request.Method, s.status) {
		return len(p), nil
	}
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	var deadline time.Time
	var sentBefore int64
	for written < len(p) {
		if err := s.sendHead(false); err != nil {
			return written, err
		}
		if n := min(int64(len(p)-written), frameSize, s.sendWindow, c.sendWindow); n > 0 {
			c.framer.WriteData(s.id, false, p[written:][:n])
			s.sendWindow, c.sendWindow, c.dataSent = s.sendWindow-n, c.sendWindow-n, c.dataSent+n
			if written += int(n); written == len(p) || n >= frameSize/16 { // tiny windows earn nothing
				c.credit.earn()
			}
			continue
		}
		// A stream is not stalled while it only waits for other streams of the connection.
		if deadline.IsZero() || s.sendWindow > 0 && c.dataSent-sentBefore >= frameSize {
			deadline, sentBefore = time.Now().Add(StallTimeout), c.dataSent
		}
		if time.Until(deadline) <= 0 {
			s.reset(http2.ErrCodeCancel)
			return written, os.ErrDeadlineExceeded
		}
		c.waitUntil(&c.room, deadline)
	}
	return written, nil
}

func (s *stream) Flush() (err error) {
	s.conn.locked(func() { err = s.sendHead(false) })
	return err
}

func (s *stream) End(trailer http.Header) {
	s.conn.locked(func() {
		headOnly := !s.headSent && len(trailer) == 0
		if s.sendHead(headOnly) != nil {
			return
		}
		if !headOnly {
			s.writeFields(0, trailer, true)
		}
		if s.bodyEnded {
			s.close()
		} else {
			s.answered, s.expected = true, -1 // the client may cut its upload short
			s.cancel()
			s.readable.Broadcast()
		}
	})
}
