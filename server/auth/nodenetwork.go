package auth

import (
	"github.com/holt-project/holt/internal/contract/network/dnssettings"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
)

// followsNetwork reports whether a request lists or watches what every node needs for NetworkPolicies and DNS.
func followsNetwork(a Attributes) bool {
	listsOrWatches := a.Verb == "list" || a.Verb == "watch"
	if !listsOrWatches || a.Subresource != "" {
		return false
	}
	switch a.Group + "/" + a.Resource {
	case "networking.k8s.io/networkpolicies", podpeer.Resource.Group + "/" + podpeer.Resource.Resource:
		return true
	case "/configmaps":
		return selectsOnly(a.Fields, "metadata.namespace", dnssettings.Namespace) && selectsOnly(a.Fields, "metadata.name", dnssettings.Name)
	}
	return false
}
