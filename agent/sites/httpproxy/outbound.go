package httpproxy

import (
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/sites/routing"
)

// A backend may point back to the proxy. hopsHeader counts how often a request has passed through it, which breaks such
// loops.
const (
	hopsHeader = "X-Holt-Hops"
	maxHops    = 8
)

// field is a header with a canonical name.
type field struct{ name, value string }

// outbound is a request to a backend. All its strings are valid in their places.
type outbound struct {
	client               netip.Addr // for the record of a wake; invalid in a subrequest
	method, host, target string
	header               []field  // without Host and the framing headers
	spellings            []string // of names that the client did not write in the canonical form
	upgrade              string
	wantsTrailers        bool
	hops                 int
	body                 *requestBody // nil without a body
	timeouts             routing.Timeouts
	retry                *routing.Retry
	turn                 *dialTurn // nil unless the request has waited for its app
	fallback             fallback  // of the current attempt
	response             response  // of the current attempt; it is kept here to save an allocation
}

func (o *outbound) add(name, value string) { o.header = append(o.header, field{name, value}) }

func (o *outbound) remove(name string) {
	o.header = slices.DeleteFunc(o.header, func(f field) bool { return cgiName(f.name) == cgiName(name) })
}

func (o *outbound) set(name, value string) {
	o.remove(name)
	o.add(name, value)
}

// cgiName returns a header's name as CGI and similar interfaces see it. They cannot tell X_user from X-User.
func cgiName(name string) string {
	if strings.IndexByte(name, '_') < 0 {
		return name
	}
	return http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
}

func (o *outbound) idempotent() bool {
	switch o.method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return false
}

// appendHead appends the request line and the headers of HTTP/1.1.
func (o *outbound) appendHead(b []byte) []byte {
	b = append(b, o.method...)
	b = append(b, ' ')
	b = append(b, o.target...)
	b = append(b, " HTTP/1.1\r\n"...)
	b = appendField(b, "Host", o.host)
	for _, f := range o.header {
		for _, spelling := range o.spellings {
			if strings.EqualFold(spelling, f.name) {
				f.name = spelling
			}
		}
		b = appendField(b, f.name, f.value)
	}
	b = appendField(b, hopsHeader, strconv.Itoa(o.hops+1))
	if o.upgrade != "" {
		b = appendField(b, "Connection", "Upgrade")
		b = appendField(b, "Upgrade", o.upgrade)
	}
	switch {
	case o.body == nil:
		if o.method == http.MethodPost || o.method == http.MethodPut || o.method == http.MethodPatch {
			b = appendField(b, "Content-Length", "0")
		}
	case o.body.length < 0:
		b = appendField(b, "Transfer-Encoding", "chunked")
	default:
		b = appendField(b, "Content-Length", strconv.FormatInt(o.body.length, 10))
	}
	return append(b, "\r\n"...)
}

func appendField(b []byte, name, value string) []byte {
	b = append(b, name...)
	b = append(b, ": "...)
	b = append(b, value...)
	return append(b, "\r\n"...)
}

// isHopByHop reports whether a header concerns only one connection.
func isHopByHop(name string) bool {
	switch name {
	case "Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade", "Http2-Settings":
		return true
	}
	return false
}

// isFramingHeader reports whether only the proxy may write a header.
func isFramingHeader(name string) bool {
	return name == "Content-Length" || name == "Expect" || name == hopsHeader || isHopByHop(name)
}

// removeConnectionOptions removes the headers that the Connection header lists.
func removeConnectionOptions(h http.Header) {
	for _, value := range h["Connection"] {
		for name := range strings.SplitSeq(value, ",") {
			if name != "keep-alive" {
				h.Del(strings.TrimSpace(name))
			}
		}
	}
}

// first is Header.Get for a canonical name.
func first(h http.Header, name string) string {
	if values := h[name]; len(values) > 0 {
		return values[0]
	}
	return ""
}
