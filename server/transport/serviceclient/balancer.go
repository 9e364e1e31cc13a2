package serviceclient

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// connectTimeout bounds a dial with its handshake. failoverTimeout bounds it while other endpoints remain.
	connectTimeout  = 15 * time.Second
	failoverTimeout = 2 * time.Second
	// failureMemory is how long a failed endpoint is tried after the other endpoints.
	failureMemory = 30 * time.Second
	// maxIdle bounds the idle connections of one client.
	maxIdle = 32
)

// Idempotent marks a request as safe to send again, such as the review of a webhook. The mark is not sent.
func Idempotent(r *http.Request) { r.Header["Idempotency-Key"] = nil }

// balancer sends each request to a random endpoint of one target.
type balancer struct {
	resolve func() ([]endpoint, error)
	// Both transports keep connections by the endpoint's address. An upgrade needs HTTP/1.
	requests, upgrades *http.Transport

	mu     sync.Mutex
	failed map[string]time.Time // by address
}

// attempt tells a transport's dialer where to connect. It travels in the request's context.
type attempt struct {
	endpoint endpoint
	timeout  time.Duration
}

type attemptKey struct{}

// connectError means that the request was not sent.
type connectError struct{ error }

func (e connectError) Unwrap() error { return e.error }

func newBalancer(resolve func() ([]endpoint, error), config *tls.Config) *balancer {
	return &balancer{resolve: resolve, failed: map[string]time.Time{},
		requests: newTransport(config, "h2", "http/1.1"), upgrades: newTransport(config, "http/1.1")}
}

func newTransport(config *tls.Config, protocols ...string) *http.Transport {
	config = config.Clone()
	config.NextProtos = protocols
	return &http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return ctx.Value(attemptKey{}).(attempt).connect(ctx, config)
		},
		ForceAttemptHTTP2:      true,
		DisableCompression:     true,
		MaxResponseHeaderBytes: 1 << 20,
		MaxIdleConns:           maxIdle,
		MaxIdleConnsPerHost:    maxIdle,
		IdleConnTimeout:        90 * time.Second,
		// Pings find a dead node before a webhook's default timeout of 10 s ends.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 2 * time.Second, PingTimeout: 5 * time.Second},
	}
}

// connect dials the endpoint and completes TLS. A failure leaves no connection open, and is a connectError, which tells
// RoundTrip that no request was sent.
func (a attempt) connect(ctx context.Context, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	plain, err := a.endpoint.dial(ctx)
	if err != nil {
		return nil, connectError{err}
	}
	conn := tls.Client(plain, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		plain.Close()
		return nil, connectError{err}
	}
	return conn, nil
}

// RoundTrip tries the endpoints in turn. A body without GetBody gets one attempt. A failed request goes to the next
// endpoint only if it cannot have been sent, or is safe to repeat. Otherwise, or when the endpoints or the time run out,
// the last error is returned.
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	endpoints, err := b.resolve()
	if err != nil {
		if r.Body != nil {
			r.Body.Close() // a RoundTripper must close the body, and err matters more than an error from Close
		}
		return nil, err
	}
	b.order(endpoints)
	if r.Body != nil && r.Body != http.NoBody && r.GetBody == nil {
		endpoints = endpoints[:1]
	}

	body := r.Body
	quickAttempts := len(endpoints) // only the first attempt at each endpoint may use the short timeout
	for {
		a := attempt{endpoints[0], failoverTimeout}
		endpoints = endpoints[1:]
		if len(endpoints) == 0 || quickAttempts <= 0 {
			a.timeout = connectTimeout
		}
		quickAttempts--

		began := time.Now()
		response, err := b.send(r, body, a)
		if err == nil || errors.Is(r.Context().Err(), context.Canceled) {
			return response, err
		}
		b.markFailed(a.endpoint)
		hitShortTimeout := a.timeout == failoverTimeout && time.Since(began) >= a.timeout
		if hitShortTimeout && errors.As(err, &connectError{}) {
			endpoints = append(endpoints, a.endpoint) // it may only be slow, so it gets the full time after the others
		}
		if len(endpoints) == 0 || r.Context().Err() != nil || !repeatable(r, err) {
			return nil, err
		}
		if r.GetBody != nil {
			if body, err = r.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

func (b *balancer) send(r *http.Request, body io.ReadCloser, a attempt) (*http.Response, error) {
	out := r.WithContext(context.WithValue(r.Context(), attemptKey{}, a))
	u := *r.URL
	u.Host = a.endpoint.address
	out.URL = &u
	out.Host = r.URL.Host
	out.Body = body
	if r.Header.Get("Upgrade") != "" {
		return b.upgrades.RoundTrip(out)
	}
	return b.requests.RoundTrip(out)
}

func repeatable(r *http.Request, err error) bool {
	_, marked := r.Header["Idempotency-Key"]
	reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.Header.Get("Upgrade") == ""
	return marked || reads || errors.As(err, &connectError{})
}

// order shuffles the endpoints, and moves recently failed endpoints to the end.
func (b *balancer) order(endpoints []endpoint) {
	rand.Shuffle(len(endpoints), func(i, j int) { endpoints[i], endpoints[j] = endpoints[j], endpoints[i] })
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.failed, func(_ string, at time.Time) bool { return time.Since(at) > failureMemory })
	slices.SortStableFunc(endpoints, func(x, y endpoint) int { return b.failed[x.address].Compare(b.failed[y.address]) })
}

func (b *balancer) markFailed(e endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failed[e.address] = time.Now()
}

// CloseIdleConnections is called by http.Client's method of the same name.
func (b *balancer) CloseIdleConnections() {
	b.requests.CloseIdleConnections()
	b.upgrades.CloseIdleConnections()
}
