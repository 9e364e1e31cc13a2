package client

import (
	"crypto/tls"
	"net/http"
	"sync"
)

// Following is a transport whose TLS configuration can change. After a change, new requests use new connections. Requests
// under way end on their old connections, so a new certificate fails no write.
type Following struct {
	config func() *tls.Config
	open   func(*tls.Config) *http.Transport

	mu      sync.Mutex
	of      *tls.Config // guarded by mu, like current
	current *http.Transport
}

// Follow makes a Following. config returns the same pointer until the configuration changes.
func Follow(config func() *tls.Config, open func(*tls.Config) *http.Transport) *Following {
	first := config()
	return &Following{config: config, open: open, of: first, current: open(first)}
}

// RoundTrip implements http.RoundTripper.
func (f *Following) RoundTrip(r *http.Request) (*http.Response, error) {
	return f.transport().RoundTrip(r)
}

// WrappedRoundTripper lets apimachinery's proxies find the current dialer and TLS configuration.
func (f *Following) WrappedRoundTripper() http.RoundTripper { return f.transport() }

// CloseIdleConnections is for http.Client.
func (f *Following) CloseIdleConnections() { f.transport().CloseIdleConnections() }

func (f *Following) transport() *http.Transport {
	f.mu.Lock()
	defer f.mu.Unlock()
	if config := f.config(); config != f.of {
		go f.current.CloseIdleConnections() // a TLS connection may wait for its peer when it closes
		f.of, f.current = config, f.open(config)
	}
	return f.current
}
