package auth

import (
	"context"
	"slices"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/server/objects/protected"
)

// Rules decide about everything that the Authorizer has no opinion of its own about.
type Rules interface {
	// Authorize reports whether the request is allowed, and why.
	Authorize(ctx context.Context, a Attributes) (allowed bool, reason string)
}

// Authorizer decides by the groups of the user, by what a node needs, and then by rules. A request is allowed if one
// of them allows it. Only a Trusted user gets protected objects and Holt's own paths.
type Authorizer struct {
	view  func() fsm.View
	rules Rules
}

// NewAuthorizer makes an authorizer that reads the state through view, and asks rules last.
func NewAuthorizer(view func() fsm.View, rules Rules) *Authorizer { return &Authorizer{view, rules} }

// Authorize reports whether the request is allowed.
func (z *Authorizer) Authorize(ctx context.Context, a Attributes) (allowed bool, reason string) {
	switch {
	case a.User.Trusted, !a.ResourceRequest && public(a.Verb, a.Path):
		return true, ""
	case a.ResourceRequest && asksForProtected(a):
		return false, protected.Refusal
	case leaderMustProtect(a) && IsFromConsole(ctx):
		return false, "the console changes Secrets and ConfigMaps of kube-system only by name: apply or delete each object, or use kubectl"
	case !a.ResourceRequest && a.Path == "/holt/v1/renew" && a.Verb == "post" && a.User.In(NodesGroup):
		return true, ""
	case !a.ResourceRequest && a.Path == "/holt/v1/nodekeys" && a.Verb == "get" && a.User.In(NodesGroup):
		return true, "" // the handler checks the connection's certificate
	case !a.ResourceRequest && a.Path == feed.Path && a.Verb == "get" && a.User.In(NodesGroup):
		return true, "" // the feed is empty for a node that serves no sites
	case !a.ResourceRequest && authorizesItself(a.Verb, a.Path):
		return a.User.Name != Anonymous && !a.User.In(UnauthenticatedGroup), ""
	case !a.ResourceRequest && a.Path == "/holt/v1/overview" && a.Verb == "get": // the report quotes objects of many kinds
		allowed, _ = z.Authorize(ctx, Attributes{User: a.User, ResourceRequest: true, Verb: "list", Group: "*", Resource: "*"})
		if !allowed {
			reason = "holt status needs the right to list all resources, as in the role cluster-admin"
		}
		return allowed, reason
	case !a.ResourceRequest && strings.HasPrefix(a.Path, ownPaths):
		return false, "only administrators and servers may: use a server's admin.kubeconfig, without --as"
	case a.User.Privileged():
		return true, ""
	case a.User.Name == Anonymous, a.User.In(UnauthenticatedGroup): // no rule opens anything to who has no identity
		return false, ""
	}
	var refused string
	if node, ok := a.User.NodeName(); ok && a.ResourceRequest {
		allowed, refused = z.node(node, a)
		if allowed {
			return true, ""
		}
	}
	allowed, reason = z.rules.Authorize(ctx, a)
	if !allowed && refused != "" {
		reason = strings.TrimSuffix(refused+"\n"+reason, "\n")
	}
	return allowed, reason
}

// asksForProtected reports whether the request names a protected object, or selects the join tokens. An empty list would
// make holt token say that a valid token does not exist. The API checks new objects, and filters all other collections.
func asksForProtected(a Attributes) bool {
	key := fsm.Key{Resource: a.Resource, Namespace: a.Namespace, Name: a.Name}
	switch {
	case a.Group != "" || a.Namespace != protected.Namespace:
		return false
	case !slices.Contains(reads, a.Verb):
		return protected.Locked(key)
	}
	return protected.Hidden(key) || a.Resource == "secrets" && asksFor(a.Fields, "type", "holt.dev/join-token")
}

// ownPaths begin what Holt serves beside Kubernetes' API: keys, snapshots, members. A rule for all URLs, which monitoring
// often has, does not open them.
const ownPaths = "/holt/"

// authorizesItself reports whether the path's handler authorizes each object, or shows none. Such a path is open to every known user.
func authorizesItself(verb, path string) bool {
	return path == "/holt/v1/plan" && verb == "post" || strings.HasPrefix(path, "/holt/v1/console/") || strings.HasPrefix(path, images.Path) ||
		verb == "get" && (path == "/holt/v1/diagnosis" || path == "/holt/v1/leader" || strings.HasPrefix(path, "/holt/v1/history/"))
}

// public paths are open to everybody, with or without a certificate: joining is guarded by its token.
func public(verb, path string) bool {
	if path == "/holt/v1/join" {
		return verb == "post"
	}
	if verb != "get" && verb != "head" {
		return false
	}
	switch path {
	case "/healthz", "/livez", "/readyz", "/version", "/holt/v1/ca":
		return true
	}
	return strings.HasPrefix(path, "/healthz/") || strings.HasPrefix(path, "/livez/") || strings.HasPrefix(path, "/readyz/")
}
