package relay

import (
	"bufio"
	"context"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"

	"k8s.io/apimachinery/pkg/util/proxy"
)

// Target is the destination of a relay.
type Target struct {
	URL *url.URL
	// Transport must be a *http.Transport or wrap one, because the relay uses its dialer.
	Transport http.RoundTripper
}

// Fail writes the error response when a relay cannot be set up.
type Fail func(http.ResponseWriter, *http.Request, error)

// Error implements the ErrorResponder of apimachinery's proxy.
func (f Fail) Error(w http.ResponseWriter, r *http.Request, err error) { f(w, r, err) }

// Upgrade passes on a request that upgrades its connection, and then the connection. Any other request gets a 400.
func Upgrade(w http.ResponseWriter, r *http.Request, to Target, fail Fail) {
	h := proxy.NewUpgradeAwareHandler(to.URL, to.Transport, false, true, fail)
	h.ServeHTTP(&closingWriter{ResponseWriter: w, ctx: r.Context()}, withoutIdentity(r))
}

// Proxy passes on any request, and rewrites the links and redirects in the response so that they lead back through this
// server. It adds the headers in own, which may be nil.
func Proxy(w http.ResponseWriter, r *http.Request, to Target, own http.Header, fail Fail) {
	out := withoutIdentity(r)
	if len(own) > 0 {
		out.Header.Del("Connection") // the proxy would remove each header that the client lists there
		if out.Header.Get("Upgrade") != "" {
			out.Header.Set("Connection", "Upgrade")
		}
		maps.Copy(out.Header, own)
	}
	h := proxy.NewUpgradeAwareHandler(to.URL, endingUpload(r, to.Transport), true, false, fail)
	h.ServeHTTP(&closingWriter{ResponseWriter: w, ctx: r.Context()}, out)
}

// withoutIdentity returns a copy of the request without the headers that identify its user.
func withoutIdentity(r *http.Request) *http.Request {
	out := r.Clone(r.Context())
	for name := range out.Header {
		if name == "Authorization" || strings.HasPrefix(name, "Impersonate-") || strings.HasPrefix(name, "X-Remote-") {
			out.Header.Del(name)
		}
	}
	return out
}

// closingWriter closes a hijacked connection when the request's context is done, which net/http does not do.
type closingWriter struct {
	http.ResponseWriter
	ctx context.Context
}

// Unwrap is for http.ResponseController.
func (b *closingWriter) Unwrap() http.ResponseWriter { return b.ResponseWriter }

// Flush sends what was written; a response may be a stream.
func (b *closingWriter) Flush() { _ = http.NewResponseController(b.ResponseWriter).Flush() }

// Hijack takes over the connection.
func (b *closingWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(b.ResponseWriter).Hijack()
	if err == nil {
		context.AfterFunc(b.ctx, func() { conn.Close() })
	}
	return conn, rw, err
}
