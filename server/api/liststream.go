package api

import (
	"net/http"
	"slices"
)

const (
	// streamFrom is the stored size of a list's items from which its JSON is sent while it is encoded.
	streamFrom = 1 << 20
	// streamBatch is how many items are encoded for one write.
	streamBatch = 32
)

// large reports whether the list is too large to be encoded as a whole. A protobuf list is never copied, and needs no stream.
func (l *listing) large() bool {
	size := 0
	for _, o := range l.items {
		size += len(o.Raw)
		if size >= streamFrom {
			return true
		}
	}
	return false
}

// streamList sends a list as JSON, and holds only a few encoded items at a time.
func (o *responder) streamList(w http.ResponseWriter, r *request, l *listing) {
	out, end := beginBody(w, r.http, http.StatusOK, unknownLength)
	segments := [][]byte{jsonListHead(listGVK(r.kind), l.meta)}
	first := true
	for batch := range slices.Chunk(l.items, streamBatch) {
		var err error
		if segments, err = appendJSONItems(segments, batch, first); err != nil {
			o.log.Error("a list was cut off", "path", r.info.Path, "error", err)
			panic(http.ErrAbortHandler) // the client must not take it for a whole list
		}
		if writeAll(out, segments) != nil {
			return // the client is gone
		}
		segments = segments[:0]
		first = false
	}
	_, _ = out.Write(jsonListEnd)
	end()
}
