package kubeconfig

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	v1 "k8s.io/client-go/tools/clientcmd/api/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/pki"
)

// Connect returns a client of only the server that the kubeconfig's current context names.
func Connect(ctx context.Context, paths, userAgent string) (*client.Client, error) {
	c, err := Load(paths)
	if err != nil {
		return nil, err
	}
	return c.Connect(ctx, userAgent)
}

// Connect returns a client of only the context's own server.
func (c *Context) Connect(ctx context.Context, userAgent string) (*client.Client, error) {
	return c.connect(ctx, c.servers[:1], userAgent)
}

// ConnectAll returns a client that falls back on the kubeconfig's other servers with the same CA.
func (c *Context) ConnectAll(ctx context.Context, userAgent string) (*client.Client, error) {
	return c.connect(ctx, c.servers, userAgent)
}

func (c *Context) connect(ctx context.Context, servers []string, userAgent string) (*client.Client, error) {
	l := &login{cluster: c.cluster, user: c.user, unattended: c.Unattended}
	config, err := trust(c.cluster)
	if err == nil {
		_, err = l.Header(ctx) // now, because a login in a browser outlasts the timeout of a request
	}
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", c.paths, err)
	}
	config.GetClientCertificate = l.certificate
	api, err := client.NewPatient(servers, config, userAgent, client.CommandPatience)
	if err == nil {
		api.Login = l
	}
	return api, err
}

// trust accepts only a server of the cluster. Without a CA it takes this machine's CAs, for a proxy with a public name.
func trust(c v1.Cluster) (*tls.Config, error) {
	switch {
	case !strings.HasPrefix(c.Server, "https://"):
		return nil, errors.New("the server's address must begin with https://")
	case c.InsecureSkipTLSVerify:
		return nil, errors.New("holt always verifies the server: replace insecure-skip-tls-verify with certificate-authority")
	case c.ProxyURL != "":
		return nil, errors.New("holt does not use proxy-url: forward a port to a server instead")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: c.TLSServerName}
	authority, err := inlineOrFile(c.CertificateAuthorityData, c.CertificateAuthority)
	if err != nil || len(authority) == 0 && c.CertificateAuthority == "" {
		return config, err
	}
	config.RootCAs = x509.NewCertPool()
	config.VerifyConnection = pki.OnlyServers
	if !config.RootCAs.AppendCertsFromPEM(authority) {
		return nil, errors.New("its certificate-authority has no certificate in PEM")
	}
	return config, nil
}

// IsOf reports whether the context trusts the CA, and has a certificate that this CA has signed.
func (c *Context) IsOf(authorityPEM []byte) bool {
	trusted, trustErr := inlineOrFile(c.cluster.CertificateAuthorityData, c.cluster.CertificateAuthority)
	stored, storedErr := storedCredential(c.user)
	cert, certErr := pki.ParseCertificate([]byte(stored.Certificate))
	fingerprint, err := pki.Fingerprint(authorityPEM)
	return errors.Join(trustErr, storedErr, certErr, err) == nil && pki.Trust{AuthorityPEM: trusted}.Find(fingerprint) != nil &&
		pki.Trust{AuthorityPEM: authorityPEM}.Trusts(cert)
}
