package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// CommandTimeout is how long the servers may be silent or unreachable before a command fails.
const CommandTimeout = 10 * time.Second

// Client talks to the servers of one cluster.
type Client struct {
	// Login may be nil. It must be set before the first request.
	Login Login
	// Observe, if set, is called after each request with the time that the response header took. code is 0 if there was no
	// response. Observe must be set before the first request.
	Observe func(method, host string, code int, took time.Duration)

	mu      sync.RWMutex
	servers []string // base URLs; guarded by mu, replaced and never changed
	current string   // the server that is asked first: one of servers; guarded by mu
	// stay is canceled, by calling leave, when Return changes the server. That stops the watches of all caches. Both fields
	// are guarded by mu.
	stay  context.Context
	leave context.CancelFunc

	http *http.Client
	// upgrades speaks only HTTP/1.1, which WebSockets need. It is nil in a client of NewFollowing.
	upgrades *http.Client
	tls      *tls.Config // nil in a client of NewFollowing
	proxy    *Proxy      // may be nil
	agent    string
	timeout  time.Duration // see NewWithTimeout; 0 in other clients
	// reached says that the client has had a connection to a server.
	reached atomic.Bool
}

// Login supplies the credentials that travel in headers.
type Login interface {
	// Header returns a new header with the credentials.
	Header(ctx context.Context) (http.Header, error)
	// Refused is called when a server responds with 401 Unauthorized.
	Refused()
}

// New creates a client for the servers, given as base URLs such as https://192.0.2.1:6443.
func New(servers []string, tls *tls.Config, userAgent string) (*Client, error) {
	return NewWithTimeout(servers, tls, userAgent, 0)
}

// NewWithTimeout is like New, for callers that do not retry. A read moves on quickly from a silent server, but a write that has
// been sent waits for its server until the timeout. Requests that are safe to repeat keep trying all servers for that long.
func NewWithTimeout(servers []string, tls *tls.Config, userAgent string, timeout time.Duration) (*Client, error) {
	return NewWithProxy(servers, tls, userAgent, timeout, nil)
}

// NewWithProxy is like NewWithTimeout, with a proxy that may be nil. It is for commands, because servers and agents always
// connect to the cluster directly.
func NewWithProxy(servers []string, tls *tls.Config, userAgent string, timeout time.Duration, proxy *Proxy) (*Client, error) {
	least := minTimeout
	if len(servers) == 1 { // giving up early helps only if there is another server to ask
		least = max(least, timeout)
	}
	c, err := newClient(servers, newTransport(tls, least, proxy), userAgent)
	if err != nil {
		return nil, err
	}
	c.tls = tls
	c.proxy = proxy
	c.timeout = timeout
	c.upgrades = &http.Client{Transport: newUpgradeTransport(tls, least, proxy), CheckRedirect: noRedirect}
	return c, nil
}

// NewFollowing is like New, for a TLS configuration that changes. See Follow.
func NewFollowing(servers []string, config func() *tls.Config, userAgent string) (*Client, error) {
	transport := Follow(config, func(c *tls.Config) *http.Transport { return NewTransport(c, minTimeout) })
	return newClient(servers, transport, userAgent)
}

func newClient(servers []string, transport http.RoundTripper, userAgent string) (*Client, error) {
	if len(servers) == 0 {
		return nil, errors.New("no server address was given")
	}
	c := &Client{agent: userAgent, http: &http.Client{Transport: transport, CheckRedirect: noRedirect}}
	c.stay, c.leave = context.WithCancel(context.Background())
	c.SetServers(servers)
	return c, nil
}

// noRedirect disables redirects, so that credentials and request bodies only go to the intended server.
func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// SetServers replaces the list of servers, and ignores an empty list. If the current server is in the new list, the client
// keeps trying it first.
func (c *Client) SetServers(servers []string) {
	if len(servers) == 0 {
		return
	}
	trimmed := make([]string, len(servers))
	for i, s := range servers {
		trimmed[i] = strings.TrimRight(s, "/")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.servers = trimmed
	if !slices.Contains(trimmed, c.current) {
		c.current = trimmed[0]
	}
}

// order returns all servers, the current one first.
func (c *Client) order() []string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	at := max(0, slices.Index(c.servers, c.current))
	return slices.Concat(c.servers[at:], c.servers[:at])
}

// failed makes next the current server, unless another request has already moved away from the failed one.
func (c *Client) failed(server, next string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == server && slices.Contains(c.servers, next) {
		c.current = next
	}
}

// Return moves the client and the watches of its caches to the first of its servers, if that server is ready.
// It is for clients without a Login.
func (c *Client) Return(ctx context.Context) {
	first := c.Servers()[0]
	if c.order()[0] == first {
		return
	}
	noBody, _ := encode(nil) // cannot fail
	resp, _, err := c.sendTo(ctx, first, call{Request: Request{Method: http.MethodGet, Path: "/readyz"}, openBody: noBody})
	// If the first server is unreachable or not ready, stay with the current one.
	if err != nil {
		return
	}
	_ = resp.Body.Close() // only the status matters
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.servers[0] == first {
		c.leave()
		c.current = first
		c.stay, c.leave = context.WithCancel(context.Background())
	}
}

// untilReturn returns a context that also ends when Return changes the server.
func (c *Client) untilReturn(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	c.mu.RLock()
	defer c.mu.RUnlock()
	stop := context.AfterFunc(c.stay, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// Servers returns the base URLs that the client knows.
func (c *Client) Servers() []string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Clone(c.servers)
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }
