package kubeconfig

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	v1 "k8s.io/client-go/tools/clientcmd/api/v1"
	"sigs.k8s.io/yaml"
)

// primary is the name of the cluster and the context that a server writes first.
const primary = "holt"

// WithServers returns the kubeconfig with a context for each server. servers has their URLs by name.
// Everything else in the file stays as it is.
func WithServers(content []byte, servers map[string]string) ([]byte, error) {
	var c v1.Config
	if err := yaml.Unmarshal(content, &c); err != nil {
		return nil, err
	}
	cluster := func(name string) int {
		return slices.IndexFunc(c.Clusters, func(n v1.NamedCluster) bool { return n.Name == name })
	}
	context := func(name string) int {
		return slices.IndexFunc(c.Contexts, func(n v1.NamedContext) bool { return n.Name == name })
	}
	if cluster(primary) < 0 || context(primary) < 0 {
		return nil, errors.New("it has no cluster or no context named " + primary)
	}
	authority := c.Clusters[cluster(primary)].Cluster.CertificateAuthorityData
	user := c.Contexts[context(primary)].Context.AuthInfo
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		url := servers[name]
		if name == primary {
			name += "-server"
		}
		if cluster(name) < 0 {
			c.Clusters = append(c.Clusters, v1.NamedCluster{Name: name})
		}
		c.Clusters[cluster(name)].Cluster = v1.Cluster{Server: url, CertificateAuthorityData: authority}
		if context(name) < 0 {
			c.Contexts = append(c.Contexts, v1.NamedContext{Name: name, Context: v1.Context{Cluster: name, AuthInfo: user}})
		}
	}
	return yaml.Marshal(c)
}

// WithCurrentContext returns the kubeconfig with name as its current context. If the file has no such context, it gets a
// copy of the current one under that name.
func WithCurrentContext(content []byte, name string) ([]byte, error) {
	var c v1.Config
	if err := yaml.Unmarshal(content, &c); err != nil {
		return nil, err
	}
	if indexOfContext(c, name) < 0 {
		current := indexOfContext(c, c.CurrentContext)
		if current < 0 {
			return nil, errors.New("it has no current context")
		}
		c.Contexts = append(c.Contexts, v1.NamedContext{Name: name, Context: c.Contexts[current].Context})
	}
	c.CurrentContext = name
	return yaml.Marshal(c)
}

// SameCluster reports whether the kubeconfig other leads to the cluster of own and to no other cluster.
func SameCluster(own, other []byte) bool {
	var a, b v1.Config
	if yaml.Unmarshal(own, &a) != nil || yaml.Unmarshal(other, &b) != nil || len(a.Clusters) == 0 || len(b.Clusters) == 0 {
		return false
	}
	return !slices.ContainsFunc(b.Clusters, func(n v1.NamedCluster) bool {
		return !bytes.Equal(n.Cluster.CertificateAuthorityData, a.Clusters[0].Cluster.CertificateAuthorityData)
	})
}
