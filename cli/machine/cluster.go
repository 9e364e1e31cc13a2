package machine

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/pki"
)

const userAgent = "holt"

// Identity returns the role's credentials. The error is fs.ErrNotExist if the role has not joined a cluster.
func (r Role) Identity() (pki.Identity, *x509.Certificate, error) {
	if r.Path("tls") == "" {
		return pki.Identity{}, nil, fs.ErrNotExist
	}
	id, err := pki.LoadIdentity(r.Path("tls"))
	if err != nil {
		return id, nil, err
	}
	cert, err := pki.ParseCertificate(id.CertPEM)
	return id, cert, err
}

// NameIn returns the name of the server or the Node that a certificate is for.
func NameIn(cert *x509.Certificate) string {
	return cert.Subject.CommonName[strings.LastIndex(cert.Subject.CommonName, ":")+1:]
}

// Grant returns what the agent got when it joined, or the zero value.
func (m Machine) Grant() join.Grant {
	var g join.Grant
	if data, err := os.ReadFile(m.Agent.Path("cluster.json")); err != nil || json.Unmarshal(data, &g) != nil {
		return join.Grant{}
	}
	return g
}

// Connect returns a client of all known servers. It takes the given kubeconfig, or the server's, or the agent's
// certificate. admin is false for the agent's certificate. An empty contextName means the kubeconfig's current context.
func (m Machine) Connect(ctx context.Context, file, contextName string) (c *client.Client, admin bool, err error) {
	// A server's kubeconfig that cannot be examined, as by a user other than root, counts as missing.
	if own := m.Server.Path("admin.kubeconfig"); file == "" && Exists(own) {
		file = own
	}
	if file != "" {
		current, err := kubeconfig.LoadContext(file, contextName)
		if err != nil {
			return nil, false, err
		}
		c, err = current.ConnectAll(ctx, userAgent)
		return c, true, err
	}
	if contextName != "" {
		return nil, false, errors.New("--context needs --kubeconfig, because this machine has no admin.kubeconfig")
	}
	// An identity that is missing, unreadable or damaged gets the same advice.
	id, _, err := m.Agent.Identity()
	if err != nil {
		return nil, false, errors.New("this machine has no credentials for a cluster: pass --kubeconfig")
	}
	tls, err := id.ClientTLS()
	if err != nil {
		return nil, false, err
	}
	// Grant is empty if its file cannot be read, and malformed addresses are skipped. If no server is known at all,
	// creating the client fails.
	servers := m.Grant().Servers
	for address := range strings.SplitSeq(m.Agent.Settings["join"], ",") {
		if url, err := join.URL(address); err == nil && address != "" {
			servers = append(servers, url)
		}
	}
	c, err = client.NewWithTimeout(servers, tls, userAgent, client.CommandTimeout)
	return c, false, err
}
