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

// WithServers returns the kubeconfig with a context for each server. servers maps their names to their URLs.
// Everything else in the file stays as it is.
func WithServers(content []byte, servers map[string]string) ([]byte, error) {
	var c v1.Config
	if err := yaml.Unmarshal(content, &c); err != nil {
		return nil, err
	}
	primaryCluster := indexOfCluster(c, primary)
	primaryContext := indexOfContext(c, primary)
	if primaryCluster < 0 || primaryContext < 0 {
		return nil, errors.New("it is missing the cluster or context named " + primary)
	}
	authority := c.Clusters[primaryCluster].Cluster.CertificateAuthorityData
	user := c.Contexts[primaryContext].Context.AuthInfo

	for _, name := range slices.Sorted(maps.Keys(servers)) {
		cluster := v1.Cluster{Server: servers[name], CertificateAuthorityData: authority}
		if name == primary {
			name += "-server"
		}
		if i := indexOfCluster(c, name); i >= 0 {
			c.Clusters[i].Cluster = cluster
		} else {
			c.Clusters = append(c.Clusters, v1.NamedCluster{Name: name, Cluster: cluster})
		}
		if indexOfContext(c, name) < 0 {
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

// SameCluster reports whether the kubeconfig other points to the same cluster as own, and to no other cluster. It
// identifies a cluster by its CA.
func SameCluster(own, other []byte) bool {
	var ownConfig, otherConfig v1.Config
	if yaml.Unmarshal(own, &ownConfig) != nil || yaml.Unmarshal(other, &otherConfig) != nil {
		return false
	}
	if len(ownConfig.Clusters) == 0 || len(otherConfig.Clusters) == 0 {
		return false
	}
	authority := ownConfig.Clusters[0].Cluster.CertificateAuthorityData
	for _, named := range otherConfig.Clusters {
		if !bytes.Equal(named.Cluster.CertificateAuthorityData, authority) {
			return false
		}
	}
	return true
}

func indexOfContext(config v1.Config, name string) int {
	return slices.IndexFunc(config.Contexts, func(n v1.NamedContext) bool { return n.Name == name })
}

func indexOfCluster(config v1.Config, name string) int {
	return slices.IndexFunc(config.Clusters, func(n v1.NamedCluster) bool { return n.Name == name })
}
