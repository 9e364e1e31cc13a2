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

// Target is where a client is to be connected with.
type Target struct {
	URL *url.URL
	// Transport reaches it: a *http.Transport, or what wraps one, as a dialer is taken from it.
	Transport http.RoundTripper
}

// Fail answers a client whose relay cannot be made.
type Fail func(http.ResponseWriter, *http.Request, error)

// Error makes it what apimachinery's proxy asks for.
func (f Fail) Error(w http.ResponseWriter, r *http.Request, err error) { f(w, r, err) }

// Upgrade passes on a request that upgrades its connection, and then the connection. Any other is a bad request.
func Upgrade(w http.ResponseWriter, r *http.Request, to Target, fail Fail) {
	h := proxy.NewUpgradeAwareHandler(to.URL, to.Transport, false, true, fail)
	h.ServeHTTP(&bound{ResponseWriter: w, ctx: r.Context()}, stripped(r))
}

// Proxy passes on any request, and rewrites links and redirects in the answer so that they lead here again. It adds the
// headers of own, which may be nil.
func Proxy(w http.ResponseWriter, r *http.Request, to Target, own http.Header, fail Fail) {
	out := stripped(r)
	if len(own) > 0 {
		out.Header.Del("Connection") // the proxy would remove each header that the client lists there
		if out.Header.Get("Upgrade") != "" {
			out.Header.Set("Connection", "Upgrade")
		}
		maps.Copy(out.Header, own)
	}
	h := proxy.NewUpgradeAwareHandler(to.URL, to.Transport, true, false, fail)
	h.ServeHTTP(&bound{ResponseWriter: w, ctx: r.Context()}, out)
}

// stripped is the request without what says who makes it.
func stripped(r *http.Request) *http.Request {
	out := r.Clone(r.Context())
	for name := range out.Header {
		if name == "Authorization" || strings.HasPrefix(name, "Impersonate-") || strings.HasPrefix(name, "X-Remote-") {
			out.Header.Del(name)
		}
	}
	return out
}

// bound closes the connection that was taken over when the request's context ends, which net/http does not.
type bound struct {
	http.ResponseWriter
	ctx context.Context
}

// Unwrap is for http.ResponseController.
func (b *bound) Unwrap() http.ResponseWriter { return b.ResponseWriter }

// Flush sends what was written; an answer may be a stream.
func (b *bound) Flush() { _ = http.NewResponseController(b.ResponseWriter).Flush() }

// Hijack takes over the connection.
func (b *bound) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(b.ResponseWriter).Hijack()
	if err == nil {
		context.AfterFunc(b.ctx, func() { conn.Close() })
	}
	return conn, rw, err
}
