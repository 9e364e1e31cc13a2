package server

import (
	"net/http"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/acme"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/sites/sitefeed"
)

// siteSources choose the objects that the nodes of sites get.
func siteSources(s *server) []sitefeed.Source {
	if s.cfg.NoSites {
		return nil
	}
	return []sitefeed.Source{
		sitefeed.IngressSource(),
		s.gateways.Feed(),
		acme.ChallengeFeed(),
	}
}

// siteControllers are the leader's loops for sites.
func siteControllers(s *server) []controllers.Controller {
	if s.cfg.NoSites {
		return []controllers.Controller{ingress.NewRemoval(), acme.NewIngressConditions()}
	}
	return []controllers.Controller{
		acme.NewIngressConditions(),
		ingress.New(hostClaims(s)...),
		gateway.New(gatewayConfig(s)),
	}
}

// hostClaims are the kinds that compete with Ingresses for hosts.
func hostClaims(s *server) []ingress.HostClaims {
	return []ingress.HostClaims{{Resources: gateway.ClaimResources(), List: s.gateways.HostClaims}}
}

// siteStream serves the feed to the calling node.
func siteStream(f *sitefeed.Feed) func(http.ResponseWriter, *http.Request, auth.User) {
	return func(w http.ResponseWriter, r *http.Request, user auth.User) {
		if node, ok := user.NodeName(); ok {
			f.Serve(w, r, node)
		} else {
			http.Error(w, "only nodes get the objects of sites", http.StatusForbidden)
		}
	}
}
