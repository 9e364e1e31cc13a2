package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"
)

// endpointTransport carries the requests of one pull. It applies the endpoint's settings from registries.yaml, and
// restricts where the endpoint can redirect the node: other hosts must use TLS and must not be the node itself. So a
// registry can neither make the node send credentials in clear text nor make it call its own local services.
type endpointTransport struct {
	endpoint   endpoint
	upstream   string // the registry in the image's name
	registries *registries
	opts       Options

	mu         sync.Mutex
	transports map[string]*http.Transport // by host
}

// errBlocked means that a request was not sent because its destination is not allowed.
var errBlocked = errors.New("request blocked")

func newEndpointTransport(e endpoint, upstream string, r *registries, o Options) *endpointTransport {
	return &endpointTransport{endpoint: e, upstream: hostKey(upstream), registries: r, opts: o, transports: map[string]*http.Transport{}}
}

func (g *endpointTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	toEndpoint := req.URL.Host == g.endpoint.url.Host
	scheme := g.endpoint.url.Scheme
	switch {
	case toEndpoint && scheme != "" && req.URL.Scheme != scheme:
		return nil, fmt.Errorf("%w: cannot use %s to connect to %s, because registries.yaml specifies a different URL scheme for that host",
			errBlocked, req.URL.Scheme, req.URL.Host)
	case !toEndpoint && req.URL.Scheme != "https":
		return nil, fmt.Errorf("%w: %s redirected the pull to %s without TLS", errBlocked, g.endpoint.url.Host, req.URL.Host)
	}
	if toEndpoint {
		req = g.rewrite(req)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	resp, err := g.transport(req, toEndpoint).RoundTrip(req.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	resp.Body = limitManifest(req, newStallReader(ctx, cancel, resp.Body, g.opts.StallTimeout))
	return resp, nil
}

// rewrite moves a request for /v2/ below the endpoint's path. For a mirror, it also adds the upstream registry as the ns
// parameter.
func (g *endpointTransport) rewrite(req *http.Request) *http.Request {
	rest, ok := strings.CutPrefix(req.URL.Path, "/v2/")
	isPlainRegistry := !g.endpoint.mirror && g.endpoint.url.Path == "/v2"
	if !ok || isPlainRegistry {
		return req
	}
	req = req.Clone(req.Context())
	req.URL.Path = g.endpoint.url.Path + "/" + rest
	if g.endpoint.mirror && rest != "" {
		query := req.URL.Query()
		query.Set("ns", g.upstream)
		req.URL.RawQuery = query.Encode()
	}
	return req
}

func (g *endpointTransport) transport(req *http.Request, toEndpoint bool) *http.Transport {
	host := req.URL.Host
	g.mu.Lock()
	defer g.mu.Unlock()
	if t := g.transports[host]; t != nil {
		return t
	}
	dialer := &net.Dialer{Timeout: g.opts.DialTimeout}
	// An error means that the proxy setting is invalid. The transport looks it up again, and then fails the request.
	proxy, err := http.ProxyFromEnvironment(req)
	direct := proxy == nil && err == nil
	if direct && !toEndpoint {
		dialer.Control = blockLocalAddresses
	}
	t := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialer.DialContext,
		TLSClientConfig:       g.registries.config(host).tls.Clone(),
		TLSHandshakeTimeout:   g.opts.DialTimeout,
		ResponseHeaderTimeout: g.opts.ResponseTimeout,
		IdleConnTimeout:       90 * time.Second,
		// This transport uses HTTP/1, so each layer has its own connection and does not share a flow control window.
		MaxIdleConnsPerHost: parallelLayers,
		DisableCompression:  true, // digests cover the bytes as they are sent
	}
	g.transports[host] = t
	return t
}

func (g *endpointTransport) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range g.transports {
		t.CloseIdleConnections()
	}
}

// blockLocalAddresses runs before each connection, with the address that the host name resolved to.
func blockLocalAddresses(_, address string, _ syscall.RawConn) error {
	// An address that does not parse is blocked too. The methods below are safe on the zero value.
	to, err := netip.ParseAddrPort(address)
	ip := to.Addr().Unmap()
	// The kernel treats the unspecified address as loopback.
	isLocal := ip.IsLoopback() || ip.IsUnspecified() || ip.IsLinkLocalUnicast()
	if err != nil || isLocal {
		return fmt.Errorf("%w: a registry may not redirect the node to %s", errBlocked, address)
	}
	return nil
}

// limitManifest limits the size of a manifest response. It checks only the second-to-last path element, because a
// repository may itself be named "manifests".
func limitManifest(req *http.Request, body io.ReadCloser) io.ReadCloser {
	if path.Base(path.Dir(req.URL.Path)) == "manifests" {
		return &limitedBody{body, maxMetadata}
	}
	return body
}

// limitedBody bounds a response that is going to be held in memory.
type limitedBody struct {
	io.ReadCloser
	remaining int64
}

func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.remaining -= int64(n)
	if b.remaining < 0 {
		return 0, fmt.Errorf("%w: its manifest is larger than %d bytes", ErrTooLarge, maxMetadata)
	}
	return n, err
}

func isLoopback(hostport string) bool {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil { // there is no port
		host = hostport
	}
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && addr.IsLoopback())
}
