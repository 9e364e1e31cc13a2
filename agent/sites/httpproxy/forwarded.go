package httpproxy

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// origin describes a request as the first trusted proxy got it.
type origin struct {
	trusted      bool // the peer is a trusted proxy
	addr         netip.Addr
	text         string // addr
	scheme, host string
	port         uint16
}

// originOf returns where a request came from. It uses the X-Forwarded headers only from a trusted proxy, and ignores
// malformed values.
func originOf(in *http.Request, c *clientConn, trusted []netip.Prefix) origin {
	o := origin{trusted: inRanges(trusted, c.peer), addr: c.peer, text: c.peerText, scheme: c.scheme(), host: in.Host, port: c.local.Port()}
	if c.offloaded() {
		o.port = usualPort(o.scheme)
	}
	if !o.trusted {
		return o
	}
	// Each proxy appends its peer. Entries before the last untrusted address come from the client and may be forged.
	for _, entry := range slices.Backward(strings.Split(strings.Join(in.Header["X-Forwarded-For"], ","), ",")) {
		entry = strings.TrimSpace(entry)
		addr, err := netip.ParseAddr(entry)
		if err != nil {
			withPort, err := netip.ParseAddrPort(entry)
			if err != nil {
				break // keep the last valid address
			}
			addr = withPort.Addr()
		}
		o.addr = plainAddr(addr)
		if !inRanges(trusted, o.addr) {
			break
		}
	}
	o.text = o.addr.String()
	if scheme := first(in.Header, "X-Forwarded-Proto"); scheme == "http" || scheme == "https" {
		o.scheme = scheme
		o.port = usualPort(scheme)
	}
	if port, err := strconv.ParseUint(first(in.Header, "X-Forwarded-Port"), 10, 16); err == nil {
		o.port = uint16(port)
	}
	host := first(in.Header, "X-Forwarded-Host")
	if name, ok := parseHost(host); ok && name != "" {
		o.host = host
	}
	return o
}

// offloaded reports whether a load balancer has terminated TLS. A TCP load balancer cannot add X-Forwarded-Proto, so the
// only sign is that plain HTTP arrives from its port 443. ingress-nginx draws the same conclusion.
func (c *clientConn) offloaded() bool { return c.viaHTTPSPort && !c.secure }

func (c *clientConn) scheme() string {
	if c.secure || c.offloaded() {
		return "https"
	}
	return "http"
}

func usualPort(scheme string) uint16 {
	if scheme == "https" {
		return 443
	}
	return 80
}

// describesOrigin reports whether the proxy writes a header into every request.
func describesOrigin(name string) bool {
	switch name {
	case "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto", "X-Real-Ip", "X-Request-Id":
		return true
	}
	return false
}

// fromProxiesOnly reports whether web frameworks trust a header to describe the scheme, the path or the client's
// certificate. Such headers are accepted only from trusted proxies.
func fromProxiesOnly(name string) bool {
	switch name {
	case "X-Forwarded-Scheme", "X-Forwarded-Ssl", "X-Scheme", "X-Forwarded-Prefix", "X-Forwarded-Server", "X-Rewrite-Url":
		return true
	}
	return strings.HasPrefix(name, "Ssl-Client-")
}

// copyRequestHeaders fills the headers of r.out.
func copyRequestHeaders(r *request) {
	in := r.in.Header
	out := &r.out
	for name, values := range in {
		normalized := cgiName(name)
		writtenByProxy := isFramingHeader(normalized) || describesOrigin(normalized) || normalized == "Host"
		forged := !r.origin.trusted && fromProxiesOnly(normalized)
		// CGI would turn the header Proxy into the environment variable HTTP_PROXY.
		if writtenByProxy || forged || normalized == "Proxy" {
			continue
		}
		for _, value := range values {
			out.add(name, value)
		}
	}
	node := r.conn.peerText
	if r.conn.peer.Is6() {
		node = `"[` + node + `]"`
	}
	forwarded := "for=" + node + `;host="` + r.in.Host + `";proto=` + r.conn.scheme()
	if r.origin.trusted {
		forwarded = strings.Join(append(slices.Clip(in["Forwarded"]), forwarded), ", ")
	}
	r.id = first(in, "X-Request-Id")
	if r.id == "" {
		var random [16]byte
		var text [32]byte
		binary.LittleEndian.PutUint64(random[:], rand.Uint64())
		binary.LittleEndian.PutUint64(random[8:], rand.Uint64())
		r.id = string(hex.AppendEncode(text[:0], random[:]))
	}
	out.header = append(out.header,
		field{"Forwarded", forwarded}, field{"X-Forwarded-For", r.forwardedFor()}, field{"X-Forwarded-Host", r.origin.host},
		field{"X-Forwarded-Port", strconv.Itoa(int(r.origin.port))}, field{"X-Forwarded-Proto", r.origin.scheme},
		field{"X-Real-Ip", r.origin.text}, field{"X-Request-Id", r.id})
}

func (r *request) forwardedFor() string {
	if !r.origin.trusted {
		return r.conn.peerText
	}
	return strings.Join(append(slices.Clip(r.in.Header["X-Forwarded-For"]), r.conn.peerText), ", ")
}
