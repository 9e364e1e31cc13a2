package harness

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"time"
)

// BrowserAt returns a client that sends all requests to port 443 of a node, and trusts only the roots.
func BrowserAt(node string, roots *x509.CertPool) *http.Client {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(node, "443"))
	}
	// Package http would repeat a failed request on a kept connection.
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}, DialContext: dial}
	return &http.Client{Timeout: time.Minute, Transport: transport}
}
