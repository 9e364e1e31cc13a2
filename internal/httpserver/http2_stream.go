package httpserver

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// minProgress is how much of a response a client must read within StallTimeout. Go's client refunds its window in steps of
// this size.
const minProgress = 4 << 10

var errStreamClosed = errors.New("the client's stream is closed")

// stream is the Body and the Writer of one HTTP/2 request. Its unexported methods, except run, need the connection's lock.
type stream struct {
	conn     *http2Conn
	id       uint32
	handler  Handler
	request  http.Request
	ctx      context.Context
	cancel   context.CancelFunc
	closed   bool
	opened   time.Time
	inflated bool
	changed  sync.Cond // the body, the read deadline or a send window has changed, or the stream was closed

	body          queue
	expected      int64 // the rest of Content-Length, or -1
	bodyEnded     bool
	owesContinue  bool
	receiveWindow int
	unrefunded    int // bytes that the handler has read
	wide          bool
	readDeadline  time.Time

	status     int
	header     http.Header
	answered   bool // the response finished before the request body did
	headSent   bool
	sendWindow int64
}

func (s *stream) run() {
	defer s.conn.locked(func() {
		if s.answered {
			s.discardBody()
		}
		s.reset(http2.ErrCodeInternal)
		s.conn.endHandler(s)
	})
	if s.ctx.Err() == nil {
		s.handler(s.ctx, s, &s.request)
	}
}

// discardBody lets the client finish its upload after an early response, because some clients discard a response that is
// immediately followed by a reset.
func (s *stream) discardBody() {
	deadline := time.Now().Add(uploadGrace)
	for !s.closed {
		s.consumed(s.dropBody())
		switch {
		case s.bodyEnded:
			s.close()
		case time.Until(deadline) <= 0:
			s.reset(http2.ErrCodeNo)
		default:
			s.conn.waitUntil(&s.changed, deadline)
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
	s.closed = true
	s.releaseBody()
	c.waiting = slices.DeleteFunc(c.waiting, func(other *stream) bool { return other == s })
	s.cancel()
	s.changed.Broadcast()
	c.room.Broadcast()
	delete(c.streams, s.id)
	if len(c.streams) == 0 {
		c.idleSince = time.Now()
		if c.goingAway {
			c.close()
		}
	}
}

// receive buffers a part of the request body.
func (s *stream) receive(data []byte, last bool) error {
	if s.bodyEnded {
		return s.conn.refuse(s.id, http2.ErrCodeStreamClosed)
	}
	if s.expected >= 0 {
		s.expected -= int64(len(data))
		if s.expected < 0 || last && s.expected > 0 {
			return s.conn.refuse(s.id, http2.ErrCodeProtocol)
		}
	}
	s.body.write(data)
	s.conn.unread += len(data)
	s.bodyEnded = last
	s.changed.Broadcast()
	return nil
}

// waitUntil waits for a signal or the deadline, if there is one.
func (c *http2Conn) waitUntil(signal *sync.Cond, deadline time.Time) {
	if !deadline.IsZero() {
		timer := time.AfterFunc(time.Until(deadline), func() { c.locked(signal.Broadcast) })
		defer timer.Stop()
	}
	c.flush()
	signal.Wait()
}

// WriteHead stores the head without sending it, so that a response without a body fits in one frame. gRPC requires that of
// its errors.
func (s *stream) WriteHead(status int, header http.Header) {
	s.status = status
	s.header = header
	if status == http.StatusNoContent {
		delete(header, "Content-Length")
	}
}

// writeFields writes a head, or trailers if status is zero.
func (s *stream) writeFields(status int, h http.Header, last bool) {
	c := s.conn
	if status != 0 {
		c.encoder.WriteField(hpack.HeaderField{Name: ":status", Value: strconv.Itoa(status)})
		if _, set := h["Date"]; !set && status >= http.StatusOK {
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
	c.credit.earn(creditPerFrame)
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

// awaitRoom waits for room in the output. It fails if the stream is closed.
func (s *stream) awaitRoom() error {
	for !s.closed && s.conn.out.len() >= flushAt {
		s.conn.waitUntil(&s.conn.room, time.Time{}) // no deadline: the connection's write has one, unless the server allows stalls
	}
	if s.closed {
		return errStreamClosed
	}
	return nil
}

// sendHead waits for room in the output, and sends the head if that is still due. It fails if the stream is closed.
func (s *stream) sendHead(last bool) error {
	if err := s.awaitRoom(); err != nil {
		return err
	}
	if !s.headSent {
		s.headSent = true
		// This only fills a buffer. If sending it fails, writeLoop closes the connection.
		s.writeFields(s.status, s.header, last)
		if asksToClose(s.header) {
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
	var writtenBefore int
	paced := false // whether the next tiny frame has already waited for its turn
	for written < len(p) {
		if err := s.sendHead(false); err != nil {
			return written, err
		}
		if n := min(int64(len(p)-written), frameSize, s.sendWindow, c.sendWindow); n > 0 {
			tiny := n < tinyWindow && written+int(n) < len(p)
			paced = tiny && !paced
			if paced {
				c.pause(c.credit.tinyFrameDelay())
				continue
			}
			// This only fills a buffer. If sending it fails, the stream is closed, and the next call of sendHead reports
			// that.
			c.framer.WriteData(s.id, false, p[written:][:n])
			s.sendWindow -= n
			c.sendWindow -= n
			c.dataSent += n
			c.credit.unreturned += 2 * n
			written += int(n)
			if !tiny {
				c.credit.earn(creditPerFrame)
			}
			continue
		}
		if c.server.limits.allowStalls {
			c.waitUntil(&s.changed, time.Time{})
			continue
		}
		streamProgressed := written-writtenBefore >= minProgress
		// A stream is not stalled while it only waits for other streams of the connection.
		othersProgressed := s.sendWindow > 0 && c.dataSent-sentBefore >= minProgress
		if deadline.IsZero() || streamProgressed || othersProgressed {
			deadline = time.Now().Add(StallTimeout)
			sentBefore = c.dataSent
			writtenBefore = written
		}
		if time.Until(deadline) <= 0 {
			s.reset(http2.ErrCodeCancel)
			return written, os.ErrDeadlineExceeded
		}
		c.waitUntil(&s.changed, deadline)
	}
	return written, nil
}

// pause sleeps for d without holding the lock.
func (c *http2Conn) pause(d time.Duration) {
	if d > 0 {
		c.flush()
		c.mu.Unlock()
		defer c.mu.Lock()
		time.Sleep(d)
	}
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
			s.answered = true
			s.expected = -1 // the client may cut its upload short
			s.cancel()
			s.changed.Broadcast()
		}
	})
}
