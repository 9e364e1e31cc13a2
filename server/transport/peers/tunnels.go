package peers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
)

// tunnelHandshakeTimeout allows for a slow line that is busy with other streams.
const tunnelHandshakeTimeout = 20 * time.Second

// throughTunnel returns the transport to an outside node. The connections of all such transports are streams, so few are worth keeping.
func throughTunnel(hub *agenttunnel.Hub, config func() *tls.Config, node string) *client.Following {
	return client.Follow(config, func(c *tls.Config) *http.Transport {
		return &http.Transport{
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				conn, err := hub.Dial(node)
				if err != nil {
					return nil, &net.OpError{Op: "dial", Net: "tunnel", Err: fmt.Errorf("node %s: %w", node, err)}
				}
				return conn, nil
			},
			TLSClientConfig:     onlyNode(c, node),
			TLSHandshakeTimeout: tunnelHandshakeTimeout,
			ForceAttemptHTTP2:   true,
			IdleConnTimeout:     time.Minute,
		}
	})
}

// onlyNode returns a configuration that verifies an agent by its node's name instead of its address, which other nodes may have too.
func onlyNode(base *tls.Config, node string) *tls.Config {
	config := base.Clone()
	config.InsecureSkipVerify = true //nolint:gosec // VerifyConnection checks the chain
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return errors.New("the agent has presented no certificate")
		}
		leaf := state.PeerCertificates[0]
		options := x509.VerifyOptions{Roots: base.RootCAs, Intermediates: x509.NewCertPool()}
		for _, link := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(link)
		}
		if _, err := leaf.Verify(options); err != nil {
			return err
		}
		if leaf.Subject.CommonName != usernames.NodePrefix+node {
			return fmt.Errorf("the certificate belongs to %q, not to the node %s", leaf.Subject.CommonName, node)
		}
		return nil
	}
	return config
}
