package httpproxy

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/net/http/httpguts"
)

// sideTimeout bounds the requests for authentication, error pages and mirrors.
const sideTimeout = 30 * time.Second

// decorate applies the rule to the headers of any answer.
func (r *request) decorate(h http.Header) {
	for _, f := range r.filters {
		if f != nil {
			f.applyToAnswer(r, h)
		}
	}
	if r.session != "" {
		sendSession(r, h)
	}
}

func (r *request) writeHead(status int) {
	// The rest of an unread body must never be taken for a request.
	if r.proxy.clients.draining.Load() || r.in.ProtoMajor == 1 && !r.out.body.complete() {
		r.w.Header().Set("Connection", "close")
	}
	r.status = status
	r.w.WriteHeader(status)
}

// limitWrites bounds the wait for a stream's flow control, or lifts the bound. The connection bounds its own writes.
func (r *request) limitWrites(on bool) {
	if r.in.ProtoMajor == 2 {
		var deadline time.Time
		if on {
			deadline = time.Now().Add(stallTimeout)
		}
		http.NewResponseController(r.w).SetWriteDeadline(deadline)
	}
}

// Write sends a part of the answer's body.
func (r *request) Write(p []byte) (int, error) {
	n, err := r.w.Write(p)
	r.sent += int64(n)
	return n, err
}

// writeText sends an answer of the proxy itself.
func (r *request) writeText(status int, text string) {
	h := r.w.Header()
	r.decorate(h)
	if text != "" {
		h.Set("Content-Type", "text/plain; charset=utf-8")
		h.Set("X-Content-Type-Options", "nosniff")
	}
	if status != http.StatusNoContent && status != http.StatusNotModified {
		h.Set("Content-Length", strconv.Itoa(len(text)))
	}
	r.writeHead(status)
	r.limitWrites(true)
	r.Write([]byte(text))
}

// refuse sends an error in the form that the client and the rule want. The reason holds no text of the request.
func (r *request) refuse(status int, reason string) {
	if r.isGRPC() {
		h := r.w.Header()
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
	ctx, cancel := context.WithTimeout(r.in.Context(), sideTimeout)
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

// takeHeaders copies a backend's headers to the client's answer.
func (r *request) takeHeaders(answer *http.Response) http.Header {
	h := r.w.Header()
	removeConnectionOptions(answer.Header)
	for name, values := range answer.Header {
		if name == "Set-Cookie" {
			values = append(h[name], values...) // the authentication may have set some
		}
		if !hopByHop(name) {
			h[name] = values
		}
	}
	r.decorate(h)
	return h
}

// relay streams an answer. It flushes before it waits for the backend, so a short answer takes a single write.
func (r *request) relay(answer *http.Response) {
	h := r.takeHeaders(answer)
	if h["Content-Type"] == nil {
		h["Content-Type"] = nil // or net/http would guess one
	}
	for name := range answer.Trailer {
		h.Add("Trailer", name)
		delete(h, "Content-Length")
	}
	var out io.Writer = r
	var compressor *gzip.Writer
	if r.settings.Compress || r.route.rule.spec.Compress {
		if compressor = startCompression(r, answer, h); compressor != nil {
			defer releaseCompressor(compressor)
			out = compressor
		}
	}
	r.writeHead(answer.StatusCode)
	if r.in.Method == http.MethodHead || r.status == http.StatusNoContent || r.status == http.StatusNotModified {
		return
	}
	control := http.NewResponseController(r.w)
	if body, ok := answer.Body.(*http1Body); answer.ContentLength < 0 && (!ok || body.conn.reader.Buffered() == 0) {
		control.Flush()
	}
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	for {
		n, readErr := answer.Body.Read(buffer[:])
		r.limitWrites(true)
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
		if cmp.Or(err, control.Flush(), readErr) != nil {
			r.aborted = true
			return
		}
		r.limitWrites(false)
	}
	if compressor != nil {
		compressor.Close()
	}
	if len(answer.Trailer) > 0 {
		control.Flush() // or net/http would give a short body a length, which excludes trailers
		for name, values := range answer.Trailer {
			if httpguts.ValidTrailerHeader(name) {
				h[http.TrailerPrefix+name] = values
			}
		}
	}
}

// switchProtocols turns both connections into a tunnel.
func (r *request) switchProtocols(answer *http.Response) {
	protocol := first(answer.Header, "Upgrade")
	if protocol == "" || !httpguts.HeaderValuesContainsToken([]string{r.out.upgrade}, protocol) {
		r.fail(errors.New("the backend switched to a protocol that the client did not ask for"))
		return
	}
	h := r.takeHeaders(answer)
	h.Set("Connection", "Upgrade")
	h.Set("Upgrade", protocol)
	backend := answer.Body.(*http1Body).conn
	if backend.unwatch != nil {
		backend.unwatch() // the request's timeout does not hold for the tunnel
	}
	r.status = answer.StatusCode
	client, buffered, err := http.NewResponseController(r.w).Hijack()
	if err != nil {
		r.aborted = true
		return
	}
	head := bytes.NewBufferString("HTTP/1.1 101 Switching Protocols\r\n")
	h.Write(head)
	head.WriteString("\r\n")
	rest := func(reader *bufio.Reader, conn net.Conn) io.Reader {
		return io.MultiReader(io.LimitReader(reader, int64(reader.Buffered())), conn)
	}
	r.sent = tunnel(r.proxy.background, tunnelEnd{client, rest(buffered.Reader, client)},
		tunnelEnd{backend.conn, io.MultiReader(head, rest(backend.reader, backend.conn))}, r.out.timeouts.Read)
}
