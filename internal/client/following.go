package client

import (
	"crypto/tls"
	"net/http"
	"sync"
)

// Following is a transport whose TLS configuration can change. After a change, new requests use new connections. Requests in
// flight finish on their old connections, so renewing a certificate never fails a write.
type Following struct {
	config func() *tls.Config
	open   func(*tls.Config) *http.Transport

	mu            sync.Mutex
	currentConfig *tls.Config // guarded by mu, like current
	current       *http.Transport
}

// Follow creates a Following. config must return the same pointer until the configuration changes.
func Follow(config func() *tls.Config, open func(*tls.Config) *http.Transport) *Following {
	first := config()
	return &Following{config: config, open: open, currentConfig: first, current: open(first)}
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
	if config := f.config(); config != f.currentConfig {
		go f.current.CloseIdleConnections() // a TLS connection may wait for its peer when it closes
		f.current = f.open(config)
		f.currentConfig = config
	}
	return f.current
}
