package localcluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	clientcmdv1 "k8s.io/client-go/tools/clientcmd/api/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/podrules"
)

// API holds this package's calls to the servers.
type API interface {
	// ReadyNodes maps the name of every Node to whether its Ready condition is true.
	ReadyNodes(ctx context.Context) (map[string]bool, error)
	// Status reports whether the server at an address is the leader. It returns an error if the server is not serving, or
	// if it is not a voter yet and so could not make up for the loss of another server.
	Status(ctx context.Context, server netip.Addr) (leader bool, err error)
}

// maxResponseSize limits the body of a response. Even the largest local cluster has a far smaller list of Nodes.
const maxResponseSize = 16 << 20

// restAPI calls the servers over HTTPS, with the client certificate from a kubeconfig.
type restAPI struct {
	http    *http.Client
	servers []netip.Addr
}

var _ API = (*restAPI)(nil)

// newAPI requires a kubeconfig with embedded certificates, like the one that holt server writes.
func newAPI(kubeconfig []byte, servers []netip.Addr) (*restAPI, error) {
	var config clientcmdv1.Config
	if err := yaml.Unmarshal(kubeconfig, &config); err != nil {
		return nil, fmt.Errorf("parsing the admin kubeconfig: %w", err)
	}
	if len(config.Clusters) == 0 || len(config.AuthInfos) == 0 {
		return nil, errors.New("the admin kubeconfig is missing a cluster or a user")
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(config.Clusters[0].Cluster.CertificateAuthorityData) {
		return nil, errors.New("the admin kubeconfig has no CA certificate")
	}
	user := config.AuthInfos[0].AuthInfo
	cert, err := tls.X509KeyPair(user.ClientCertificateData, user.ClientKeyData)
	if err != nil {
		return nil, fmt.Errorf("loading the admin kubeconfig's client certificate: %w", err)
	}
	return &restAPI{
		servers: servers,
		http: &http.Client{Transport: &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13},
			// Reusing a connection to a host that has been killed, paused or cut off would make the request hang.
			DisableKeepAlives: true,
		}},
	}, nil
}

// ReadyNodes tries each server in turn until one responds.
func (c *restAPI) ReadyNodes(ctx context.Context) (map[string]bool, error) {
	var failures error
	for _, server := range c.servers {
		var nodes corev1.NodeList
		if err := c.get(ctx, server, "/api/v1/nodes", &nodes); err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		ready := map[string]bool{}
		for _, node := range nodes.Items {
			ready[node.Name] = podrules.NodeReady(&node)
		}
		return ready, nil
	}
	return nil, failures
}

// Status reports whether the server is the leader. It fails if the server does not respond or is not a voter yet.
func (c *restAPI) Status(ctx context.Context, server netip.Addr) (bool, error) {
	var status struct {
		Role  string `json:"role"`
		Voter bool   `json:"voter"`
	}
	if err := c.get(ctx, server, "/holt/v1/status", &status); err != nil {
		return false, err
	}
	if !status.Voter {
		return false, errors.New("it is not a voter yet, because it has not caught up with the other servers")
	}
	return status.Role == "leader", nil
}

func (c *restAPI) get(ctx context.Context, server netip.Addr, path string, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, serverURL(server)+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	defer c.http.CloseIdleConnections() // net/http continues a handshake even after its request is canceled
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
	if err != nil {
		return fmt.Errorf("GET %s: %w", req.URL, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s: %.200s", req.URL, resp.Status, body)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("GET %s: %w", req.URL, err)
	}
	return nil
}
