package httpproxy

import (
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/net/http/httpguts"
)

const (
	minCompressed = 256
	// maxCompressors bounds memory, since each takes about a megabyte. Further responses are sent uncompressed.
	maxCompressors = 64
)

var (
	compressors     sync.Pool
	busyCompressors atomic.Int64
)

// startCompression adjusts the headers and returns the writer for the body, or nil if the response is not compressed.
func startCompression(r *request, answer *http.Response, h http.Header) *gzip.Writer {
	compressibleStatus := answer.StatusCode == http.StatusOK || answer.StatusCode >= 400
	tooShort := answer.ContentLength >= 0 && answer.ContentLength < minCompressed
	alreadyEncoded := h["Content-Encoding"] != nil
	if !compressibleStatus || tooShort || alreadyEncoded {
		return nil
	}
	if !compressible(first(h, "Content-Type")) || httpguts.HeaderValuesContainsToken(h["Cache-Control"], "no-transform") {
		return nil
	}
	addVary(h, "Accept-Encoding")
	if r.in.Method == http.MethodHead || !acceptsGzip(strings.Join(r.in.Header["Accept-Encoding"], ",")) {
		return nil
	}
	share := r.route.rule.share
	heldByNamespace := share.compressors.Add(1) - 1
	free := maxCompressors - busyCompressors.Add(1)
	if exceedsNamespaceShare(heldByNamespace, free) {
		share.compressors.Add(-1)
		busyCompressors.Add(-1)
		return nil
	}
	h.Set("Content-Encoding", "gzip")
	delete(h, "Content-Length")
	delete(h, "Accept-Ranges")
	if tag := first(h, "Etag"); strings.HasPrefix(tag, `"`) {
		h.Set("Etag", "W/"+tag)
	}
	if w, ok := compressors.Get().(*gzip.Writer); ok {
		w.Reset(r)
		return w
	}
	return gzip.NewWriter(r)
}

func releaseCompressor(w *gzip.Writer, s *share) {
	compressors.Put(w)
	s.compressors.Add(-1)
	busyCompressors.Add(-1)
}

func addVary(h http.Header, name string) {
	if !httpguts.HeaderValuesContainsToken(h["Vary"], name) {
		h.Add("Vary", name)
	}
}

func compressible(contentType string) bool {
	kind, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	kind = strings.TrimSpace(kind)
	switch kind {
	case "text/event-stream", "application/grpc+json":
		return false
	case "application/json", "application/javascript", "application/x-javascript", "application/xml", "application/wasm", "font/ttf", "font/otf":
		return true
	}
	return strings.HasPrefix(kind, "text/") || strings.HasSuffix(kind, "+json") || strings.HasSuffix(kind, "+xml")
}

func acceptsGzip(accepted string) bool {
	for entry := range strings.SplitSeq(strings.ToLower(accepted), ",") {
		if name, parameter, weighted := strings.Cut(entry, ";"); strings.TrimSpace(name) == "gzip" {
			// A malformed weight counts as 0.
			weight, _ := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(parameter), "q="), 64)
			return !weighted || weight > 0
		}
	}
	return false
}
