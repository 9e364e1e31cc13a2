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

// gate is the way of one pull to the network. It sends requests to the endpoint with what registries.yaml has for it,
// and bounds what the endpoint can make of the node: others are reached over TLS alone, and none of them on the node
// itself. So a registry can neither send credentials in the clear nor have the node call its own local services.
type gate struct {
	endpoint   endpoint
	upstream   string // the registry that the image's name has
	registries *registries
	opts       Options

	mu         sync.Mutex
	transports map[string]*http.Transport // by host
}

// errRefused means that a request was not sent.
var errRefused = errors.New("refused")

func newGate(e endpoint, upstream string, r *registries, o Options) *gate {
	return &gate{endpoint: e, upstream: hostKey(upstream), registries: r, opts: o, transports: map[string]*http.Transport{}}
}

func (g *gate) RoundTrip(req *http.Request) (*http.Response, error) {
	own := req.URL.Host == g.endpoint.url.Host
	switch scheme := g.endpoint.url.Scheme; {
	case own && scheme != "" && req.URL.Scheme != scheme:
		return nil, fmt.Errorf("%w: %s to %s; its endpoint in registries.yaml says otherwise", errRefused, req.URL.Scheme, req.URL.Host)
	case !own && req.URL.Scheme != "https":
		return nil, fmt.Errorf("%w: %s sends the pull on to %s without TLS", errRefused, g.endpoint.url.Host, req.URL.Host)
	}
	if own {
		req = g.place(req)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	resp, err := g.transport(req, own).RoundTrip(req.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	resp.Body = boundManifest(req, connect(ctx, cancel, resp.Body, g.opts.StallTimeout))
	return resp, nil
}

// place turns a request to a registry's root into one below the endpoint's path, and tells a mirror whose image it is.
func (g *gate) place(req *http.Request) *http.Request {
	rest, ok := strings.CutPrefix(req.URL.Path, "/v2/")
	if !ok || !g.endpoint.mirror && g.endpoint.url.Path == "/v2" {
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

func (g *gate) transport(req *http.Request, own bool) *http.Transport {
	host := req.URL.Host
	g.mu.Lock()
	defer g.mu.Unlock()
	if t := g.transports[host]; t != nil {
		return t
	}
	dialer := &net.Dialer{Timeout: g.opts.DialTimeout}
	if proxy, err := http.ProxyFromEnvironment(req); !own && proxy == nil && err == nil {
		dialer.Control = refuseLocal
	}
	t := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialer.DialContext,
		TLSClientConfig:       g.registries.config(host).tls.Clone(),
		TLSHandshakeTimeout:   g.opts.DialTimeout,
		ResponseHeaderTimeout: g.opts.ResponseTimeout,
		IdleConnTimeout:       90 * time.Second,
		// HTTP/1, as no HTTP/2 is asked for: layers have a connection each and share no window.
		MaxIdleConnsPerHost: parallelLayers,
		DisableCompression:  true, // a digest is that of what is sent
	}
	g.transports[host] = t
	return t
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range g.transports {
		t.CloseIdleConnections()
	}
}

// refuseLocal is asked before each connection, with the address that the name turned out to have.
func refuseLocal(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	// The kernel takes the unspecified address for the loopback.
	if ip := to.Addr().Unmap(); err != nil || ip.IsLoopback() || ip.IsUnspecified() || ip.IsLinkLocalUnicast() {
		return fmt.Errorf("%w: a registry must not send the node to %s", errRefused, address)
	}
	return nil
}

// boundManifest limits the answer to a request for a manifest. A repository may itself be named "manifests".
func boundManifest(req *http.Request, body io.ReadCloser) io.ReadCloser {
	if path.Base(path.Dir(req.URL.Path)) == "manifests" {
		return &shortBody{body, maxMetadata}
	}
	return body
}

// shortBody bounds a response that is going to be held in memory.
type shortBody struct {
	io.ReadCloser
	left int64
}

func (b *shortBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.left -= int64(n)
	if b.left < 0 {
		return 0, fmt.Errorf("%w: a manifest of more than %d bytes", ErrTooLarge, maxMetadata)
	}
	return n, err
}

func isLoopback(hostport string) bool {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		host = hostport
	}
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.IsLoopback()
}
