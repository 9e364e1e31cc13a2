package kubeconfig

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	v1 "k8s.io/client-go/tools/clientcmd/api/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
)

// apiName is in the certificate of every server. The cluster never issues it to an agent.
const apiName = "kubernetes.default.svc"

// Addresses says where a new kubeconfig reaches the API.
type Addresses struct {
	// URLs is not empty. kubectl uses only the first URL.
	URLs []string
	// ServerName is the name that clients expect in a server's certificate. Empty means the URL's host.
	ServerName string
}

// Addresses returns the addresses that ConnectAll uses.
func (c *Context) Addresses() Addresses { return Addresses{c.servers, c.cluster.TLSServerName} }

// External replaces the cluster address of each server whose API also answers at an external address. A user who may not read the
// API's endpoints gets the addresses unchanged.
func (a Addresses) External(ctx context.Context, c *client.Client) (Addresses, error) {
	endpoints := &discoveryv1.EndpointSlice{}
	err := c.Get(ctx, discoveryv1.SchemeGroupVersion.WithResource("endpointslices"), metav1.NamespaceDefault, "kubernetes", endpoints)
	if err != nil && !apierrors.IsForbidden(err) && !apierrors.IsNotFound(err) {
		return a, fmt.Errorf("look up the servers' external addresses: %w", err)
	}
	servers := nodenet.ExternalServersOf(endpoints)
	a.URLs = slices.Clone(a.URLs)
	for i, text := range a.URLs {
		if u, err := url.Parse(text); err == nil && u.Port() != "" {
			u.Host = net.JoinHostPort(servers.Replace(u.Hostname()), u.Port())
			a.URLs[i] = u.String()
		}
	}
	return a, nil
}

// ParseAddresses parses hosts with optional ports. The hosts do not have to be in the servers' certificates, so they may
// belong to a NAT or a tunnel.
func ParseAddresses(hosts []string) (Addresses, error) {
	a := Addresses{ServerName: apiName}
	if len(hosts) == 0 {
		return a, errors.New("pass at least one HOST[:PORT]")
	}
	for _, host := range hosts {
		url, err := join.URL(strings.TrimSpace(host))
		if err != nil {
			return a, err
		}
		a.URLs = append(a.URLs, url)
	}
	return a, nil
}

// Kubeconfig returns a user's file, with a context for each URL. The namespace may be empty.
func (a Addresses) Kubeconfig(id pki.Identity, user, namespace string) ([]byte, error) {
	plain := id.Kubeconfig(a.URLs[0], user)
	if len(a.URLs) == 1 && a.ServerName == "" && namespace == "" {
		return plain, nil
	}
	var c v1.Config
	if err := yaml.Unmarshal(plain, &c); err != nil {
		return nil, err
	}
	c.Clusters = a.Clusters(id.AuthorityPEM)
	c.Contexts = nil
	for _, cluster := range c.Clusters {
		context := v1.Context{Cluster: cluster.Name, AuthInfo: user, Namespace: namespace}
		c.Contexts = append(c.Contexts, v1.NamedContext{Name: cluster.Name, Context: context})
	}
	return yaml.Marshal(c)
}

// Clusters returns a kubeconfig's entry for each URL.
func (a Addresses) Clusters(authorityPEM []byte) []v1.NamedCluster {
	var clusters []v1.NamedCluster
	for i, url := range a.URLs {
		name := primary
		if i > 0 {
			name = fmt.Sprint(primary, "-", i+1)
		}
		cluster := v1.Cluster{Server: url, TLSServerName: a.ServerName, CertificateAuthorityData: authorityPEM}
		clusters = append(clusters, v1.NamedCluster{Name: name, Cluster: cluster})
	}
	return clusters
}
