package forward

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
)

// maxBuffered is how much of a body is kept for another attempt. It exceeds the flow control window of an HTTP/2 server,
// so a server that rejects a long body without reading it does not use the body up.
const maxBuffered = 2 << 20

// The states of a tail.
const (
	tailUnread = iota
	tailBegun
	tailEnded
	tailRevoked
)

// body is a request's body, which can be sent again until an attempt reads beyond its buffered head.
type body struct {
	head []byte
	tail *tail // nil if head is the whole body
}

func readBody(r io.Reader) (*body, error) {
	head, err := io.ReadAll(io.LimitReader(r, maxBuffered))
	b := &body{head: head}
	if len(head) == maxBuffered {
		b.tail = &tail{r: r}
	}
	return b, err
}

// reader returns the body for one attempt.
func (b *body) reader() io.Reader {
	if b.tail == nil {
		return bytes.NewReader(b.head)
	}
	return io.MultiReader(bytes.NewReader(b.head), b.tail)
}

// incomplete reports whether the attempt has certainly not read the whole body.
func (b *body) incomplete() bool { return b.tail != nil && b.tail.state.Load() != tailEnded }

// rewind prepares the next attempt. It returns false if a part of the body is gone.
func (b *body) rewind() bool {
	if b.tail == nil {
		return true
	}
	if !b.tail.state.CompareAndSwap(tailUnread, tailRevoked) {
		return false
	}
	b.tail = &tail{r: b.tail.r}
	return true
}

// tail is one attempt's access to the unbuffered part of a body. It can be revoked, because a transport may go on
// reading after RoundTrip has returned.
type tail struct {
	r     io.Reader
	state atomic.Int32
}

// Read implements io.Reader. It fails with io.ErrClosedPipe once rewind has given the body to another attempt.
func (t *tail) Read(p []byte) (int, error) {
	if !t.state.CompareAndSwap(tailUnread, tailBegun) && t.state.Load() == tailRevoked {
		return 0, io.ErrClosedPipe
	}
	n, err := t.r.Read(p)
	if errors.Is(err, io.EOF) {
		t.state.Store(tailEnded)
	}
	return n, err
}
