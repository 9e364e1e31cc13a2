package api

import (
	"bytes"
	"sync"
)

// bufferSize is how many bytes are collected before a write. Without a buffer, each small piece of a response would become
// its own frame on the connection.
const bufferSize = 64 << 10

// buffers is the pool of unused response buffers.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func newBuffer() *bytes.Buffer { return buffers.Get().(*bytes.Buffer) }

// releaseBuffer returns a buffer to the pool, unless it has grown too large to keep.
func releaseBuffer(b *bytes.Buffer) {
	if b.Cap() <= 2*bufferSize {
		b.Reset()
		buffers.Put(b)
	}
}
