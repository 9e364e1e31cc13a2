package httpproxy

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/httpserver"
)

const (
	bufferSize = 32 << 10
	maxReplay  = 64 << 10 // a body up to this size is kept, so that it can be sent again
	// creditPerByte is the waiting time that a client earns with each byte of a body, up to httpserver.StallTimeout.
	creditPerByte = 10 * time.Millisecond
)

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

var (
	errBodyTooLarge = errors.New("the request's body is too large")
	errBodyGone     = errors.New("the request's body cannot be read again")
)

// requestBody streams a client's body and keeps its beginning. Each attempt has a reader of its own, because the reader
// of a failed attempt may still wait for the client.
type requestBody struct {
	length   int64 // -1 if unknown
	limit    int64 // zero if unlimited
	extra    int64 // what is kept beyond maxReplay; it is set before the first attempt
	mayPause bool  // the client may be silent for any time
	source   httpserver.Body

	received atomic.Int64
	end      atomic.Pointer[error] // io.EOF, or the error that interrupted the body

	readMu     sync.Mutex
	kept       []byte        // constant once end is set
	readCredit time.Duration // how long the next read may wait for the client

	deadlineMu sync.Mutex
	finished   bool
}

func (b *requestBody) err() error {
	if b == nil {
		return io.EOF
	}
	if end := b.end.Load(); end != nil {
		return *end
	}
	return nil
}

// complete, broken and replayable treat nil as an empty body.
func (b *requestBody) complete() bool   { return b.err() == io.EOF }
func (b *requestBody) broken() bool     { return b.err() != nil && !b.complete() }
func (b *requestBody) replayable() bool { return b == nil || b.received.Load() <= maxReplay+b.extra }

// inMemory reports whether the body is complete, and short enough to be copied.
func (b *requestBody) inMemory() bool {
	return b == nil || b.complete() && b.received.Load() <= maxReplay
}

// preload reads the body until it ends or is too large to keep. A read error is stored in the body, where b.err returns it.
func (b *requestBody) preload() {
	io.CopyN(io.Discard, &bodyReader{body: b}, maxReplay+1)
	if b.inMemory() {
		b.length = int64(len(b.kept))
	}
}

// bufferBody reads a body of unknown length into memory, so that the backend gets a Content-Length. A body that exceeds the
// rule's limit or the node's free buffer space stays chunked. The caller must call release after the request. A read error
// stops the buffering and is stored in the body, where its err method returns it.
func (r *request) bufferBody(rule *rule) (release func()) {
	b := r.out.body
	node := &r.proxy.clients.buffered
	namespace := &rule.share.buffered
	reader := &bodyReader{body: b}
	io.CopyN(io.Discard, reader, maxReplay)
	for b.err() == nil && reader.offset <= rule.spec.BufferBodyBytes {
		more := min(reader.offset, rule.spec.BufferBodyBytes+1-reader.offset)
		heldByNamespace := namespace.Add(more)
		freeOnNode := r.proxy.clients.maxBuffered - node.Add(more)
		if exceedsNamespaceShare(heldByNamespace, freeOnNode) {
			namespace.Add(-more)
			node.Add(-more)
			break
		}
		b.extra += more
		b.kept = append(make([]byte, 0, reader.offset+more), b.kept...)
		io.CopyN(io.Discard, reader, more)
	}
	if b.complete() {
		b.length = reader.offset
	}
	return func() {
		node.Add(-b.extra)
		namespace.Add(-b.extra)
	}
}

// readAt reads the body at offset, from memory if that part was kept, or else from the client. An error from the client or
// a violated length is stored in b.end, so that later reads fail in the same way.
func (b *requestBody) readAt(p []byte, offset int64) (int, error) {
	b.readMu.Lock()
	defer b.readMu.Unlock()
	switch {
	case b.broken():
		return 0, b.err()
	case offset < int64(len(b.kept)):
		return copy(p, b.kept[offset:]), nil
	case offset != b.received.Load():
		return 0, errBodyGone
	case b.complete():
		return 0, io.EOF
	}
	n, err := b.receive(p)
	total := offset + int64(n)
	if err == nil && total == b.length {
		// HTTP/2 signals the end of a body separately. Hold the last bytes back until it is certain that no more follow.
		_, err = b.receive(make([]byte, 1))
		if err == nil {
			err = errBodyTooLarge
		}
	}
	if b.limit > 0 && total > b.limit {
		err = errBodyTooLarge
	} else if b.length >= 0 && (total > b.length || (err == io.EOF && total < b.length)) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		n = 0
	}
	if b.received.Add(int64(n)) <= maxReplay+b.extra {
		b.kept = append(b.kept, p[:n]...)
	} else {
		b.kept = nil
	}
	if err != nil {
		b.end.Store(new(err))
	}
	return n, err
}

// receive reads from the client, and times out if the client sends too slowly. It returns errBodyGone if the request has
// finished.
func (b *requestBody) receive(p []byte) (int, error) {
	start := time.Now()
	if !b.setDeadline(start.Add(b.readCredit)) {
		return 0, errBodyGone
	}
	n, err := b.source.Read(p)
	earned := time.Duration(n) * creditPerByte
	b.readCredit = min(b.readCredit-time.Since(start)+earned, httpserver.StallTimeout)
	b.setDeadline(time.Time{}) // if the request has finished since, the next call notices
	return n, err
}

// setDeadline sets the read deadline, and reports whether the body may still be read.
func (b *requestBody) setDeadline(t time.Time) bool {
	b.deadlineMu.Lock()
	defer b.deadlineMu.Unlock()
	if !b.finished && !b.mayPause {
		b.source.SetReadDeadline(t)
	}
	return !b.finished
}

// finish stops all reading from the client, which must not outlast the handler.
func (b *requestBody) finish() {
	if b.complete() {
		return
	}
	b.deadlineMu.Lock()
	b.finished = true
	b.deadlineMu.Unlock()
	b.source.SetReadDeadline(time.Unix(1, 0))
	b.readMu.Lock()
	defer b.readMu.Unlock()
	b.end.CompareAndSwap(nil, &errBodyGone)
}

type bodyReader struct {
	body   *requestBody
	offset int64
}

func (r *bodyReader) Read(p []byte) (int, error) {
	n, err := r.body.readAt(p, r.offset)
	r.offset += int64(n)
	return n, err
}
