package api

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"strings"
	"sync"

	"github.com/holt-project/holt/fsm"
)

func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

var gzipWriters = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return z
}}

// gzipFrame returns a JSON event as one member of a gzip stream (RFC 1952, 2.2). Members do not depend on each other, so
// all watches can send the same bytes.
func gzipFrame(t fsm.EventType, object []byte) []byte {
	plain := newBuffer()
	z := gzipWriters.Get().(*gzip.Writer)
	defer releaseBuffer(plain)
	defer gzipWriters.Put(z)
	jsonFrame(plain, t, object)
	var member bytes.Buffer // writes to it cannot fail
	z.Reset(&member)
	_, _ = z.Write(plain.Bytes())
	_ = z.Flush() // otherwise Go's reader holds the event back until the next member begins
	_ = z.Close()
	return member.Bytes()
}
