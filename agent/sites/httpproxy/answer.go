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

	"github.com/holt-project/holt/internal/httpserver"
)

// sideTimeout bounds the requests for authentication, error pages and mirrors.
const sideTimeout = 30 * time.Second

// decorate applies the rule to the headers of any answer, whose status is r.status.
func (r *request) decorate(h http.Header) {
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

// Write sends a part of the answer's body.
func (r *request) Write(p []byte) (int, error) {
	n, err := r.w.Write(p)
	r.sent += int64(n)
	return n, err
}

// writeText sends an answer of the proxy itself.
func (r *request) writeText(status int, text string) {
	h := r.ownHeader()
	r.status = status
	r.decorate(h)
	if text != "" {
		h.Set("Content-Type", "text/plain; charset=utf-8")
		h.Set("X-Content-Type-Options", "nosniff")
	}
	h.Set("Content-Length", strconv.Itoa(len(text)))
	r.w.WriteHead(status, h)
	r.Write([]byte(text))
	r.w.End(nil)
}

// refuse sends an error in the form that the client and the rule want. The reason holds no text of the request.
func (r *request) refuse(status int, reason string) {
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

// serveErrorPage reports whether it has answered with the rule's page for a status.
func (r *request) serveErrorPage(status int) bool {
	if r.route == nil {
		return false
	}
	rule := r.route.rule
	if rule.errorPages == nil || rule.invalid != nil || !slices.Contains(rule.spec.ErrorPages.Codes, status) {
		return false
	}
	o := &outbound{method: http.MethodGet, host: r.in.Host, target: "/", hops: r.out.hops, header: []field{
		{"X-Code", strconv.Itoa(status)}, {"X-Format", first(r.in.Header, "Accept")}, {"X-Original-Uri", r.target()}, {"X-Request-Id", r.id},
		{"X-Namespace", escapePath(rule.spec.Source.Namespace)}, {"X-Ingress-Name", escapePath(rule.spec.Source.Name)},
	}}
	if r.backend != nil {
		o.add("X-Service-Name", escapePath(r.backend.spec.Endpoints.Service))
		o.add("X-Service-Port", escapePath(r.backend.spec.Endpoints.Port))
	}
	ctx, cancel := context.WithTimeout(r.ctx, sideTimeout)
	defer cancel()
	page, _, err := r.proxy.endpoints.send(ctx, rule.errorPages, o, nil)
	if err != nil {
		r.proxy.warn("a site's error page is missing", rule.spec.Source, err)
		return false
	}
	defer page.Body.Close()
	page.StatusCode = status
	r.relay(page)
	return true
}

// takeHeaders turns a backend's headers into those for the client, and sets r.status.
func (r *request) takeHeaders(answer *http.Response) http.Header {
	h := answer.Header
	removeConnectionOptions(h)
	for name := range h {
		if hopByHop(name) {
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
	r.decorate(h)
	return h
}

// relay streams an answer. It flushes before it waits for the backend, so a short answer takes a single write.
func (r *request) relay(answer *http.Response) {
	h := r.takeHeaders(answer)
	if answer.ContentLength < 0 || len(answer.Trailer) > 0 {
		delete(h, "Content-Length")
	}
	for name := range answer.Trailer {
		h.Add("Trailer", name)
	}
	var out io.Writer = r
	var compressor *gzip.Writer
	if r.settings.Compress || r.route.rule.spec.Compress {
		compressor = startCompression(r, answer, h)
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
	if body, ok := answer.Body.(*http1Body); answer.ContentLength < 0 && (!ok || body.conn.reader.Buffered() == 0) {
		r.w.Flush()
	}
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	for {
		n, readErr := answer.Body.Read(buffer[:])
		var err error
		if n > 0 {
			_, err = out.Write(buffer[:n])
		}
		if err == nil && readErr == io.EOF {
			break
		}
		if compressor != nil {
			compressor.Flush()
		}
		if cmp.Or(err, r.w.Flush(), readErr) != nil {
			return // without End, so the client sees that the answer broke off
		}
	}
	if compressor != nil {
		compressor.Close()
	}
	maps.DeleteFunc(answer.Trailer, func(name string, _ []string) bool { return !httpguts.ValidTrailerHeader(name) })
	r.w.End(answer.Trailer)
}

// switchProtocols turns both connections into a tunnel.
func (r *request) switchProtocols(answer *http.Response) {
	protocol := first(answer.Header, "Upgrade")
	if protocol == "" || !httpguts.HeaderValuesContainsToken([]string{r.out.upgrade}, protocol) {
		r.fail(errors.New("the backend switched to a protocol that the client did not ask for"))
		return
	}
	backend := answer.Body.(*http1Body).conn
	backend.expectAcks(false)
	if backend.unwatch != nil {
		backend.unwatch() // the request's timeout does not hold for the tunnel
	}
	client, fromClient, err := r.w.(httpserver.Upgrader).Upgrade(protocol, r.takeHeaders(answer))
	if err == nil {
		fromBackend := io.MultiReader(io.LimitReader(backend.reader, int64(backend.reader.Buffered())), backend.conn)
		r.sent = tunnel(r.proxy.clients.server.Closing(), tunnelEnd{client, fromClient}, tunnelEnd{backend.conn, fromBackend}, r.out.timeouts.Read)
	}
}
