package api

import (
	"bytes"
	"sync"
)

// bufferSize is how much is collected before it is written: a response of many small pieces would otherwise be as many
// frames of the connection.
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
