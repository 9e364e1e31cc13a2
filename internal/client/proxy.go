package client

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"sync"
	"time"

	"golang.org/x/net/http/httpproxy"
)

// proxyHeadStart is how long an optional proxy may take before a direct connection is tried too.
const proxyHeadStart = 500 * time.Millisecond

// Proxy says how a command reaches the servers.
type Proxy struct {
	// urlFor returns nil for a server that is reached directly.
	urlFor func(address string) *url.URL
	// optional allows a direct connection if the proxy fails or takes longer than headStart.
	optional  bool
	headStart time.Duration
	// roots verify an https proxy. If nil, the machine's roots do.
	roots *x509.CertPool
}

// ProxyFromEnvironment returns the proxy of HTTPS_PROXY and NO_PROXY. It is optional, because these variables are often meant
// only for the internet, and such a proxy cannot reach a local cluster or a private network.
func ProxyFromEnvironment() *Proxy {
	lookup := httpproxy.FromEnvironment().ProxyFunc()
	urlFor := func(address string) *url.URL {
		proxyURL, _ := lookup(&url.URL{Scheme: "https", Host: address}) // fails only for the scheme http
		return proxyURL
	}
	return &Proxy{urlFor: urlFor, optional: true, headStart: proxyHeadStart}
}

// ParseProxy returns a proxy that all connections must go through. Its error does not quote the URL, which may hold a password.
func ParseProxy(text string) (*Proxy, error) {
	proxyURL, err := url.Parse(text)
	if err != nil || proxyPorts[proxyURL.Scheme] == "" || proxyURL.Hostname() == "" {
		return nil, errors.New("use a URL of the form http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT")
	}
	return &Proxy{urlFor: func(string) *url.URL { return proxyURL }}, nil
}

// wrap returns a function that dials like direct, but through the proxy. p may be nil.
func (p *Proxy) wrap(direct *dialer) dialFunc {
	if p == nil {
		return direct.dial
	}
	// The proxy has its own dialer, so that a silent route neither delays the handshakes of the other nor raises its timeouts.
	proxied := newDialer(direct.tls, direct.least)
	proxied.noHTTP2 = direct.noHTTP2
	proxied.proxy = p
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		proxyURL := p.urlFor(address)
		if proxyURL == nil {
			return direct.dial(ctx, network, address)
		}
		throughProxy := func(ctx context.Context) (net.Conn, error) {
			conn, err := proxied.dial(ctx, network, address)
			if err != nil {
				return nil, fmt.Errorf("through the proxy %s://%s: %w", proxyURL.Scheme, proxyURL.Host, err)
			}
			return conn, nil
		}
		if !p.optional {
			return throughProxy(ctx)
		}
		directly := func(ctx context.Context) (net.Conn, error) {
			conn, err := direct.dial(ctx, network, address)
			if err != nil {
				return nil, fmt.Errorf("without the proxy of HTTPS_PROXY: %w", err)
			}
			return conn, nil
		}
		return firstToConnect(ctx, p.headStart, throughProxy, directly)
	}
}

// firstToConnect starts fallback once preferred has failed or used up its head start, and returns the first connection.
// If both fail, it returns both errors.
func firstToConnect(ctx context.Context, headStart time.Duration, preferred, fallback func(context.Context) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	returned := make(chan struct{})
	defer close(returned)
	start := func(dial func(context.Context) (net.Conn, error)) {
		conn, err := dial(ctx)
		select {
		case results <- result{conn, err}:
		case <-returned:
			if err == nil {
				conn.Close()
			}
		}
	}
	go start(preferred)
	startFallback := sync.OnceFunc(func() { go start(fallback) })
	defer time.AfterFunc(headStart, startFallback).Stop()

	var failures []error
	for range 2 {
		r := <-results
		if r.err == nil {
			return r.conn, nil
		}
		failures = append(failures, r.err)
		startFallback()
	}
	return nil, errors.Join(failures...)
}
