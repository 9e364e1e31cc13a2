package sites

import (
	"net/http"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/controllers/acme"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Sites describes the sites of one store. A fork of the store needs its own, because Gateways.Reader caches objects.
type Sites struct {
	// Off is set if the server runs with --sites=false.
	Off      bool
	Gateways gateway.Config
}

// FeedSources selects the objects that are streamed to the nodes that serve sites.
func (s Sites) FeedSources() []sitefeed.Source {
	if s.Off {
		return nil
	}
	return []sitefeed.Source{
		sitefeed.IngressSource(),
		s.Gateways.Reader.Feed(),
		acme.ChallengeFeed(),
	}
}

// CertificateSources lists the certificates that sites need.
func (s Sites) CertificateSources() []acmestate.Source {
	if s.Off {
		return nil
	}
	return []acmestate.Source{
		acme.IngressSource(),
		s.Gateways.Reader.Certificates(),
	}
}

// HostClaims lists the kinds that compete with Ingresses for hosts.
func (s Sites) HostClaims() []ingress.HostClaims {
	return []ingress.HostClaims{{Resources: gateway.ClaimResources(), List: s.Gateways.Reader.HostClaims}}
}

// PortClaims lists the kinds that compete with Services for the ports on the nodes' addresses.
func (s Sites) PortClaims() []portclaim.Sites {
	if s.Off {
		return nil
	}
	return []portclaim.Sites{ingress.Claims(), new(gateway.Reader).PortClaims()}
}

// Stream serves the feed to the calling node.
func Stream(f *sitefeed.Feed) func(http.ResponseWriter, *http.Request, auth.User) {
	return func(w http.ResponseWriter, r *http.Request, user auth.User) {
		if node, ok := user.NodeName(); ok {
			f.Serve(w, r, node)
		} else {
			http.Error(w, "only nodes can read the site feed", http.StatusForbidden)
		}
	}
}
