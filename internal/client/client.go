package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxResponse bounds what a response may hold: 256 MiB.
const maxResponse = 256 << 20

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

// NewPatient is like New, but a request fails for silence only after patience. It is for callers that do not retry.
// A request that can be repeated still leaves a silent server quickly, and returns to it if no other server answers.
func NewPatient(servers []string, tls *tls.Config, userAgent string, patience time.Duration) (*Client, error) {
	least := minTimeout
	if len(servers) == 1 { // giving up early helps only if there is another server to ask
		least = max(least, patience)
	}
	c, err := newClient(servers, NewTransport(tls, least), userAgent)
	if err == nil {
		c.tls, c.patience = tls, patience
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
	resp, _, err := c.sendTo(ctx, first, Request{Method: http.MethodGet, Path: "/readyz"}, nil, noBody)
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
	return ctx, func() { stop(); cancel() }
}

// Servers returns the base URLs that the client knows.
func (c *Client) Servers() []string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Clone(c.servers)
}

// Close ends idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Request is one call.
type Request struct {
	Method, Path string
	// Query is appended to the path, without the question mark.
	Query string
	// Body is sent as JSON, or as it is if it is a []byte; nil sends nothing. A func() (io.ReadCloser, error) is called
	// for each server that is tried, and what it opens is sent as it is read.
	Body any
	// ContentType is the body's; empty means application/json.
	ContentType string
	// Header has further headers, which replace the client's own. It may ask for an upgrade to a WebSocket.
	Header http.Header
}

// Do carries out a request and decodes the JSON answer into out, unless out is nil. An answer other than 2xx is an
// error of k8s.io/apimachinery/pkg/api/errors.
func (c *Client) Do(ctx context.Context, r Request, out any) error {
	resp, err := c.Send(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err := readAll(resp.Body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", r.Method, r.Path, err)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("%s %s: the answer is not what was asked for: %w", r.Method, r.Path, err)
	}
	return nil
}

// Fetch reads what is at path, as it is.
func (c *Client) Fetch(ctx context.Context, path string) ([]byte, error) {
	body, err := c.Stream(ctx, Request{Method: http.MethodGet, Path: path})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return readAll(body)
}

func readAll(body io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(body, maxResponse+1))
	if err == nil && len(data) > maxResponse {
		err = fmt.Errorf("the answer is longer than %d bytes", maxResponse)
	}
	return data, err
}

// Stream is Do for answers that go on. The caller closes the reader.
func (c *Client) Stream(ctx context.Context, r Request) (io.ReadCloser, error) {
	resp, err := c.Send(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Send is Stream with the whole response. It tries each server, beginning with the server that answered last.
func (c *Client) Send(ctx context.Context, r Request) (*http.Response, error) {
	body, err := encode(r.Body)
	if err != nil {
		return nil, err
	}
	header := http.Header{}
	if c.Login != nil {
		if header, err = c.Login.Header(ctx); err != nil {
			return nil, err
		}
	}
	for began := time.Now(); ; { // each round doubles the timeouts of the silent servers
		resp, again, err := c.sendToEach(ctx, r, header, body)
		if !again || time.Since(began) >= c.patience {
			return resp, err
		}
	}
}

// sendToEach tries each server once. again says that a server was silent, and that the request may be repeated.
func (c *Client) sendToEach(ctx context.Context, r Request, header http.Header, body func() (io.Reader, error)) (_ *http.Response, again bool, errs error) {
	servers := c.order()
	for i, server := range servers {
		resp, sent, err := c.sendTo(ctx, server, r, header, body)
		if err == nil {
			return resp, false, nil
		}
		if refusal := c.refusedLogin(err); refusal != nil {
			return nil, false, refusal
		}
		var status apierrors.APIStatus
		if errors.As(err, &status) && !unavailable(status) {
			return nil, false, err
		}
		errs, again = errors.Join(errs, err), again || wasSilent(err, sent)
		// A server that has used up the caller's deadline without a connection is left too, because the timeout of
		// the dial may have grown beyond that deadline.
		if ctx.Err() == nil || !sent && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.failed(server, servers[(i+1)%len(servers)])
		}
		if ctx.Err() != nil {
			return nil, false, errs
		}
		if sent && status == nil && r.Method != http.MethodGet {
			return nil, false, errs // it may have been carried out
		}
	}
	return nil, again, errs
}

// refusedLogin adds the next step to err if a server has refused the Login. Otherwise it returns nil.
func (c *Client) refusedLogin(err error) error {
	if c.Login != nil && apierrors.IsUnauthorized(err) {
		c.Login.Refused()
		return fmt.Errorf("%w: the kubeconfig's credentials are expired, revoked or wrong; log in again", err)
	}
	if c.Login != nil && IsUnknownAuthority(err) {
		return fmt.Errorf("%w: after holt rotate, use the new kubeconfig, or copy a server's admin.kubeconfig again", err)
	}
	return nil
}

// unavailable is the answer of a server that did nothing.
func unavailable(s apierrors.APIStatus) bool { return s.Status().Code == http.StatusServiceUnavailable }

// sendTo asks one server. sent is false if it certainly has not been reached: there was no connection to it.
func (c *Client) sendTo(ctx context.Context, server string, r Request, header http.Header, open func() (io.Reader, error)) (resp *http.Response, sent bool, err error) {
	release := func() {}
	defer func() { release() }()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		// The transport looks for another connection only if the server has told that it did nothing with the request.
		GetConn: func(string) { sent = false },
		GotConn: func(info httptrace.GotConnInfo) {
			if sent = true; r.Method != http.MethodGet { // no other server may get the request now
				release()
				release = hold(info.Conn, c.patience)
			}
		},
	})
	url := server + r.Path
	if r.Query != "" {
		url += "?" + r.Query
	}
	body, err := open()
	if err != nil {
		return nil, false, err
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, url, body)
	if err != nil {
		return nil, false, err
	}
	maps.Copy(req.Header, header)
	req.Header.Set("User-Agent", c.agent)
	req.Header.Set("Accept", "application/json")
	if r.Body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if r.ContentType != "" {
		req.Header.Set("Content-Type", r.ContentType)
	}
	maps.Copy(req.Header, r.Header)
	if resp, err = c.do(req); err != nil {
		return nil, sent, err
	}
	if resp.StatusCode < 200 && !c.asksUpgrade(req) || resp.StatusCode > 299 {
		defer resp.Body.Close()
		return nil, true, statusError(resp)
	}
	return resp, true, nil
}

func (c *Client) asksUpgrade(req *http.Request) bool {
	return c.upgrades != nil && req.Header.Get("Upgrade") != ""
}

func (c *Client) do(req *http.Request) (*http.Response, error) {
	began, code := time.Now(), 0
	via := c.http
	if c.asksUpgrade(req) {
		via = c.upgrades
	}
	resp, err := via.Do(req)
	if err == nil {
		code = resp.StatusCode
	}
	if c.Observe != nil {
		c.Observe(req.Method, req.URL.Host, code, time.Since(began))
	}
	return resp, err
}

// encode returns a function that opens the body once more for each server. The http package closes what it gets.
func encode(body any) (func() (io.Reader, error), error) {
	var data []byte
	switch b := body.(type) {
	case func() (io.ReadCloser, error):
		return func() (io.Reader, error) { return b() }, nil
	case nil:
	case []byte:
		data = b
	default:
		var err error
		if data, err = json.Marshal(b); err != nil {
			return nil, err
		}
	}
	return func() (io.Reader, error) { return bytes.NewReader(data), nil }, nil
}

// statusError turns an error answer into the error that the server meant.
func statusError(resp *http.Response) error {
	data, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20)) // what did not arrive is not in the message
	var s metav1.Status
	if json.Unmarshal(data, &s) == nil && s.Kind == "Status" {
		s.Code = int32(resp.StatusCode) // what was said, whatever is written in it
		return apierrors.FromObject(&s)
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: int32(resp.StatusCode),
		Message: fmt.Sprintf("%s: %s", resp.Status, strings.TrimSpace(string(data))),
	}}
}
