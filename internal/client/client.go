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

// CommandPatience is how long the servers may be silent or unreachable before a command fails.
const CommandPatience = 10 * time.Second

// Client talks to the servers of one cluster.
type Client struct {
	// Login may be nil. It must be set before the first request.
	Login Login
	// Observe, unless nil, is told of each request to a server, with the time until the answer's header. code is 0 without an
	// answer. It must be set before the first request.
	Observe func(method, host string, code int, took time.Duration)

	mu      sync.RWMutex
	servers []string // base URLs; guarded by mu, replaced and never changed
	current string   // the server that is asked first: one of servers; guarded by mu
	// stay ends when Return changes the server, and the watches of caches end with it. Both are guarded by mu.
	stay  context.Context
	leave context.CancelFunc

	http *http.Client
	// upgrades speaks only HTTP/1.1, which WebSockets need. It is nil in a client of NewFollowing.
	upgrades *http.Client
	tls      *tls.Config // nil in a client of NewFollowing
	agent    string
	patience time.Duration // see NewPatient; 0 in other clients
	// reached says that the client has had a connection to a server.
	reached atomic.Bool
}

// Login supplies the credentials that travel in headers.
type Login interface {
	// Header returns a new header with the credentials.
	Header(ctx context.Context) (http.Header, error)
	// Refused is called after the answer 401.
	Refused()
}

// New makes a client of servers, given as base URLs such as https://192.0.2.1:6443.
func New(servers []string, tls *tls.Config, userAgent string) (*Client, error) {
	return NewPatient(servers, tls, userAgent, 0)
}

// NewPatient is like New, for callers that do not retry. A read leaves a silent server quickly, while a write that was sent
// waits for its server until patience has passed. Requests that are safe to repeat keep trying all servers for that long.
func NewPatient(servers []string, tls *tls.Config, userAgent string, patience time.Duration) (*Client, error) {
	least := minTimeout
	if len(servers) == 1 { // giving up early helps only if there is another server to ask
		least = max(least, patience)
	}
	c, err := newClient(servers, NewTransport(tls, least), userAgent)
	if err == nil {
		c.tls = tls
		c.patience = patience
		c.upgrades = &http.Client{Transport: newUpgradeTransport(tls, least), CheckRedirect: noRedirect}
	}
	return c, err
}

// NewFollowing is like New, for a TLS configuration that changes. See Follow.
func NewFollowing(servers []string, config func() *tls.Config, userAgent string) (*Client, error) {
	return newClient(servers, Follow(config, func(c *tls.Config) *http.Transport { return NewTransport(c, minTimeout) }), userAgent)
}

func newClient(servers []string, transport http.RoundTripper, userAgent string) (*Client, error) {
	if len(servers) == 0 {
		return nil, errors.New("no server is named")
	}
	c := &Client{agent: userAgent, http: &http.Client{Transport: transport, CheckRedirect: noRedirect}}
	c.stay, c.leave = context.WithCancel(context.Background())
	c.SetServers(servers)
	return c, nil
}

// noRedirect keeps what is sent from going anywhere else.
func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// SetServers replaces the servers, when the cluster's have changed. An empty list changes nothing, and the server that
// answered last stays the one that is asked first, if it is among them.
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

// failed makes next the current server, unless somebody else has left the failed one already.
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
	if err != nil {
		return
	}
	_ = resp.Body.Close() // the status is the answer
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

// Close ends idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }
