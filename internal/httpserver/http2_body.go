package httpserver

import (
	"cmp"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"
)

// By default, only the stream windows limit how much request data a connection buffers. The connection's window is refunded
// as soon as data arrives, so handlers that do not read their bodies block no other stream. With limits.unreadBodies, it is
// refunded only for data that has been read or dropped.
const (
	connWindow = 16 << 20
	// A stream starts with initialWindow. Up to maxWideStreams streams whose handlers keep reading get wideWindow instead,
	// which speeds up uploads from distant clients.
	wideWindow     = 256 << 10
	maxWideStreams = 8
	refundAt       = 32 << 10
)

// fullWindow returns the full size of the connection's window.
func (c *http2Conn) fullWindow() int { return cmp.Or(c.server.limits.unreadBodies, connWindow) }

// refund refunds the connection's window. It does so in batches, unless the client is about to run out.
func (c *http2Conn) refund() {
	due := c.unrefunded
	if c.server.limits.unreadBodies > 0 {
		due -= c.unread
	}
	window := c.fullWindow()
	left := window - c.unrefunded
	if !c.closed && (due >= window/4 || due > max(left, 0)) {
		c.framer.WriteWindowUpdate(0, uint32(due))
		c.unrefunded -= due
	}
}

// freed accounts for n bytes that have left the body of a stream.
func (c *http2Conn) freed(n int) {
	c.unread -= n
	c.refund()
}

// dropBody discards the buffered part of the body, and returns its size.
func (s *stream) dropBody() int {
	n := s.body.drop()
	s.conn.freed(n)
	return n
}

// consumed refunds the stream's window, in batches.
func (s *stream) consumed(n int) {
	c := s.conn
	s.unrefunded += n
	if s.unrefunded < refundAt || s.bodyEnded {
		return
	}
	if !s.wide && c.wideStreams < maxWideStreams {
		s.wide = true
		c.wideStreams++
		s.unrefunded += c.server.limits.uploadWindow - initialWindow
	}
	c.framer.WriteWindowUpdate(s.id, uint32(s.unrefunded))
	s.receiveWindow += s.unrefunded
	s.unrefunded = 0
	c.credit.earn(creditPerFrame)
}

// releaseBody frees the memory and the wide window of a stream that gets no more data.
func (s *stream) releaseBody() {
	s.dropBody()
	if s.wide {
		s.wide = false
		s.conn.wideStreams--
	}
}

func (s *stream) Read(p []byte) (int, error) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.owesContinue && !s.headSent && !s.closed {
		s.owesContinue = false
		s.writeFields(http.StatusContinue, nil, false)
	}
	for !s.closed && !s.answered && !s.bodyEnded && s.body.size == 0 {
		if !s.readDeadline.IsZero() && time.Until(s.readDeadline) <= 0 {
			return 0, os.ErrDeadlineExceeded
		}
		c.waitUntil(&s.changed, s.readDeadline)
	}
	if s.closed || s.answered {
		return 0, errStreamClosed
	}
	n := s.body.read(p)
	c.freed(n)
	s.consumed(n)
	c.flush()
	if s.bodyEnded && s.body.size == 0 {
		s.releaseBody()
		return n, io.EOF
	}
	return n, nil
}

func (s *stream) SetReadDeadline(t time.Time) error {
	s.conn.locked(func() {
		s.readDeadline = t
		s.changed.Broadcast()
	})
	return nil
}

func (s *stream) Close() error { return nil }

// queue buffers bytes in pooled chunks. It wastes less than two chunks, and holds no memory while it is empty.
type queue struct {
	chunks      []*[frameSize]byte
	start, size int // start is an offset in the first chunk
}

var chunks = sync.Pool{New: func() any { return new([frameSize]byte) }}

func (q *queue) write(p []byte) {
	for len(p) > 0 {
		end := q.start + q.size
		if end == len(q.chunks)*frameSize {
			q.chunks = append(q.chunks, chunks.Get().(*[frameSize]byte))
		}
		n := copy(q.chunks[end/frameSize][end%frameSize:], p)
		p = p[n:]
		q.size += n
	}
}

func (q *queue) read(p []byte) (total int) {
	for total < len(p) && q.size > 0 {
		n := copy(p[total:], q.chunks[0][q.start:min(q.start+q.size, frameSize)])
		total += n
		q.start += n
		q.size -= n
		if q.start == frameSize || q.size == 0 {
			chunks.Put(q.chunks[0])
			q.chunks = slices.Delete(q.chunks, 0, 1)
			q.start = 0
		}
	}
	return total
}

// drop empties the queue, and returns its former size.
func (q *queue) drop() int {
	for _, chunk := range q.chunks {
		chunks.Put(chunk)
	}
	size := q.size
	*q = queue{}
	return size
}
