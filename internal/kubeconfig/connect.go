package kubeconfig

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/pki"
)

// Connect returns a client that only talks to the server of the kubeconfig's current context.
func Connect(ctx context.Context, paths, userAgent string) (*client.Client, error) {
	c, err := Load(paths)
	if err != nil {
		return nil, err
	}
	return c.Connect(ctx, userAgent)
}

// Connect returns a client that only talks to the context's own server.
func (c *Context) Connect(ctx context.Context, userAgent string) (*client.Client, error) {
	return c.connect(ctx, c.servers[:1], userAgent)
}

// ConnectAll returns a client that falls back to the kubeconfig's other servers with the same CA.
func (c *Context) ConnectAll(ctx context.Context, userAgent string) (*client.Client, error) {
	return c.connect(ctx, c.servers, userAgent)
}

func (c *Context) connect(ctx context.Context, servers []string, userAgent string) (*client.Client, error) {
	config, err := tlsConfig(c.cluster)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", c.paths, err)
	}
	proxy := client.ProxyFromEnvironment()
	if c.cluster.ProxyURL != "" {
		if proxy, err = client.ParseProxy(c.cluster.ProxyURL); err != nil {
			return nil, fmt.Errorf("kubeconfig %s: invalid proxy-url: %w", c.paths, err)
		}
	}

	// Get the credential before the first request, because logging in with a browser takes longer than a request may.
	userLogin := &login{cluster: c.cluster, user: c.user, unattended: c.Unattended}
	if _, err := userLogin.Header(ctx); err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", c.paths, err)
	}
	config.GetClientCertificate = userLogin.certificate

	api, err := client.NewWithProxy(servers, config, userAgent, client.CommandTimeout, proxy)
	if err != nil {
		return nil, err
	}
	api.Login = userLogin
	return api, nil
}

// tlsConfig returns a configuration that accepts only the cluster's servers. If the kubeconfig has no CA, it trusts this
// machine's CAs instead, which suits a proxy with a public name.
func tlsConfig(c *clientcmdapi.Cluster) (*tls.Config, error) {
	switch {
	case !strings.HasPrefix(c.Server, "https://"):
		return nil, errors.New("the server's address must begin with https://")
	case c.InsecureSkipTLSVerify:
		return nil, errors.New("holt always verifies the server; replace insecure-skip-tls-verify with certificate-authority")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: c.TLSServerName}
	authority, err := inlineOrFile(c.CertificateAuthorityData, c.CertificateAuthority)
	if err != nil {
		return nil, err
	}
	if len(authority) == 0 && c.CertificateAuthority == "" {
		return config, nil
	}
	config.RootCAs = x509.NewCertPool()
	config.VerifyConnection = pki.OnlyServers
	if !config.RootCAs.AppendCertsFromPEM(authority) {
		return nil, errors.New("its certificate-authority contains no PEM certificate")
	}
	return config, nil
}

// IsOf reports whether the context belongs to the cluster with this CA, which means that it trusts the CA and has a client
// certificate signed by it.
func (c *Context) IsOf(authorityPEM []byte) bool {
	// Anything that cannot be read or parsed proves nothing, so the answer is false.
	trustedPEM, err := inlineOrFile(c.cluster.CertificateAuthorityData, c.cluster.CertificateAuthority)
	if err != nil {
		return false
	}
	stored, err := storedCredential(c.user)
	if err != nil {
		return false
	}
	cert, err := pki.ParseCertificate([]byte(stored.Certificate))
	if err != nil {
		return false
	}
	fingerprint, err := pki.Fingerprint(authorityPEM)
	if err != nil {
		return false
	}
	trustsAuthority := pki.Trust{AuthorityPEM: trustedPEM}.Find(fingerprint) != nil
	return trustsAuthority && pki.Trust{AuthorityPEM: authorityPEM}.Trusts(cert)
}
