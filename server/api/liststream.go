package api

import (
	"net/http"
	"slices"
)

const (
	// streamThreshold is the stored size, in bytes, above which a JSON list is sent while it is still being encoded.
	streamThreshold = 1 << 20
	// streamBatch is how many items are encoded for one write.
	streamBatch = 32
)

// large reports whether the list is too large to be encoded as a whole. A protobuf list is never copied, and needs no stream.
func (l *listing) large() bool {
	size := 0
	for _, o := range l.items {
		size += len(o.Raw)
		if size >= streamThreshold {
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
			o.log.Error("failed to encode a list; aborting the response", "path", r.info.Path, "error", err)
			panic(http.ErrAbortHandler) // the client must not mistake it for a complete list
		}
		if writeAll(out, segments) != nil {
			return // the client is gone
		}
		segments = segments[:0]
		first = false
	}
	// These last writes fail only if the client is gone, so there is nothing to report.
	_, _ = out.Write(jsonListEnd)
	end()
}
