package kubeconfig

import (
	"bytes"
	"slices"
	"strings"

	v1 "k8s.io/client-go/tools/clientcmd/api/v1"
	"sigs.k8s.io/yaml"
)

// OtherServers returns the further URLs of the current context's cluster, which it recognises by the CA.
func OtherServers(content []byte) (urls []string) {
	var c v1.Config
	if yaml.Unmarshal(content, &c) != nil {
		return nil
	}
	var current v1.Cluster
	for _, context := range c.Contexts {
		for _, n := range c.Clusters {
			if context.Name == c.CurrentContext && n.Name == context.Context.Cluster {
				current = n.Cluster
			}
		}
	}
	for _, n := range c.Clusters {
		same := len(current.CertificateAuthorityData) > 0 && bytes.Equal(n.Cluster.CertificateAuthorityData, current.CertificateAuthorityData)
		if url := n.Cluster.Server; same && url != current.Server && strings.HasPrefix(url, "https://") && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	return urls
}
