package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/net/http/httpguts"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/httpserver"
)

// subrequestTimeout bounds the requests for authentication, error pages and mirrors.
const subrequestTimeout = 30 * time.Second

// editResponseHeaders applies the rule's filters, snippets and sticky session to the headers of any response. r.status must
// be set first.
func (r *request) editResponseHeaders(h http.Header) {
	for _, f := range r.filters {
		if f != nil {
			f.applyToAnswer(r, h)
		}
	}
	if r.snippets != nil {
		editAnswer(r, h)
	}
	if r.session != "" {
		sendSession(r, h)
	}
}

func (r *request) ownHeader() http.Header {
	if r.header == nil {
		r.header = http.Header{}
	}
	return r.header
}

// Write sends a part of the response body.
func (r *request) Write(p []byte) (int, error) {
	n, err := r.w.Write(p)
	r.sent += int64(n)
	return n, err
}

// writeText sends a response that the proxy generates itself.
func (r *request) writeText(status int, text string) {
	h := r.ownHeader()
	r.status = status
	r.editResponseHeaders(h)
	if text != "" {
		h.Set("Content-Type", "text/plain; charset=utf-8")
		h.Set("X-Content-Type-Options", "nosniff")
	}
	h.Set("Content-Length", strconv.Itoa(len(text)))
	r.w.WriteHead(status, h)
	r.Write([]byte(text))
	r.w.End(nil)
}

// reject sends an error response: a gRPC status, the rule's error page or plain text. The reason must not contain any text
// from the request.
func (r *request) reject(status int, reason string) {
	if r.isGRPC() {
		h := r.ownHeader()
		h.Set("Content-Type", "application/grpc")
		h.Set("Grpc-Status", grpcStatus(status))
		h.Set("Grpc-Message", cmp.Or(reason, http.StatusText(status)))
		r.writeText(http.StatusOK, "")
		r.status = status
	} else if !r.serveErrorPage(status) {
		r.writeText(status, strings.TrimSpace(fmt.Sprintf("%d %s\n%s", status, http.StatusText(status), reason))+"\n")
	}
}

func grpcStatus(status int) string {
	switch status {
	case http.StatusGatewayTimeout, http.StatusRequestTimeout:
		return "4" // DEADLINE_EXCEEDED
	case http.StatusForbidden:
		return "7" // PERMISSION_DENIED
	case http.StatusRequestEntityTooLarge:
		return "8" // RESOURCE_EXHAUSTED
	case http.StatusNotFound:
		return "12" // UNIMPLEMENTED
	case http.StatusBadRequest:
		return "13" // INTERNAL
	case http.StatusUnauthorized:
		return "16" // UNAUTHENTICATED
	}
	return "14" // UNAVAILABLE
}

// serveErrorPage sends the rule's error page for a status. It returns false if there is none or it cannot be fetched. If
// the page breaks off while it is being sent, the client gets an incomplete response, and the result is still true.
func (r *request) serveErrorPage(status int) bool {
	if r.route == nil || r.isCheck {
		return false
	}
	rule := r.route.rule
	if rule.errorPages == nil || rule.invalid != nil || !slices.Contains(rule.spec.ErrorPages.Codes, status) {
		return false
	}
	o := &outbound{method: http.MethodGet, host: r.in.Host, target: "/", hops: r.out.hops, header: []field{
		{"X-Code", strconv.Itoa(status)}, {"X-Format", first(r.in.Header, "Accept")}, {"X-Original-Uri", r.target()}, {"X-Request-Id", r.id},
		{"X-Namespace", escapePath(rule.spec.Source.Namespace)}, {"X-Ingress-Name", escapePath(rule.spec.Source.Name)},
		{"X-Forwarded-For", r.origin.text},
	}}
	if r.backend != nil {
		o.add("X-Service-Name", escapePath(r.backend.spec.Endpoints.Service))
		o.add("X-Service-Port", escapePath(r.backend.spec.Endpoints.Port))
	}
	ctx, cancel := context.WithTimeout(r.ctx, subrequestTimeout)
	defer cancel()
	page, _, err := r.proxy.endpoints.send(ctx, rule.errorPages, o, nil)
	if err != nil {
		r.proxy.warn("cannot fetch a site's error page", rule.spec.Source, err)
		return false
	}
	defer page.close()
	page.StatusCode = status
	r.relay(page)
	return true
}

// responseHeadersFor turns a backend's headers into those for the client, and sets r.status.
func (r *request) responseHeadersFor(answer *http.Response) http.Header {
	h := answer.Header
	removeConnectionOptions(h)
	for name := range h {
		if isHopByHop(name) {
			delete(h, name)
		}
	}
	r.status = answer.StatusCode
	if r.snippets != nil {
		rewriteAnswer(r, h)
	}
	for name, values := range r.header {
		h[name] = slices.Concat(values, h[name])
	}
	r.editResponseHeaders(h)
	return h
}

// relay streams a response to the client. It flushes only when it is about to wait for the backend, so a short response
// takes a single write.
func (r *request) relay(answer *response) {
	h := r.responseHeadersFor(answer.Response)
	if answer.ContentLength < 0 || len(answer.Trailer) > 0 {
		delete(h, "Content-Length")
	}
	for name := range answer.Trailer {
		h.Add("Trailer", name)
	}
	var out io.Writer = r
	var compressor *gzip.Writer
	if r.settings.Compress || r.route.rule.spec.Compress {
		compressor = startCompression(r, answer.Response, h)
		if compressor != nil {
			defer releaseCompressor(compressor, r.route.rule.share)
			out = compressor
		}
	}
	r.w.WriteHead(r.status, h)
	if !httpserver.HasBody(r.in.Method, r.status) {
		r.w.End(nil)
		return
	}
	body, isHTTP1 := answer.Body.(*http1Body)
	if answer.ContentLength < 0 && (!isHTTP1 || body.conn.reader.Buffered() == 0) {
		r.w.Flush()
	}
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	for {
		n, readErr := answer.Read(buffer[:])
		var writeErr error
		if n > 0 {
			_, writeErr = out.Write(buffer[:n])
		}
		if writeErr == nil && readErr == io.EOF {
			break
		}
		if compressor != nil {
			compressor.Flush()
		}
		// Flush even if the backend has failed, so that the client gets everything that did arrive.
		flushErr := r.w.Flush()
		if writeErr != nil || flushErr != nil || readErr != nil {
			return // without End, so the client sees that the response is incomplete
		}
	}
	if compressor != nil {
		compressor.Close()
	}
	maps.DeleteFunc(answer.Trailer, func(name string, _ []string) bool { return !httpguts.ValidTrailerHeader(name) })
	r.w.End(answer.Trailer)
}

// switchProtocols turns both connections into a tunnel.
func (r *request) switchProtocols(answer *response) {
	protocol := first(answer.Header, "Upgrade")
	if protocol == "" || !httpguts.HeaderValuesContainsToken([]string{r.out.upgrade}, protocol) {
		answer.outcome = nodestats.BadResponse
		r.fail(errors.New("the backend switched to a protocol that the client did not ask for"))
		return
	}
	backend := answer.Body.(*http1Body).conn
	backend.expectAcks(false) // best effort
	if backend.unwatch != nil {
		backend.unwatch() // the request's timeout does not apply to the tunnel
	}
	// If Upgrade fails, the client has gone and there is nobody to tell. The caller closes the backend's connection.
	client, fromClient, err := r.w.(httpserver.Upgrader).Upgrade(protocol, r.responseHeadersFor(answer.Response))
	if err == nil {
		fromBackend := io.MultiReader(io.LimitReader(backend.reader, int64(backend.reader.Buffered())), backend.conn)
		r.sent = tunnel(r.proxy.clients.server.Closing(), tunnelEnd{client, fromClient}, tunnelEnd{backend.conn, fromBackend}, r.out.timeouts.Read)
	}
}
