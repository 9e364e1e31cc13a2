package auth

import (
	"context"
	"slices"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/appsleep"
	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/contract/volumebackup"
	"github.com/holt-project/holt/internal/holtapi/backupapi"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/server/objects/protected"
)

// Rules decides the requests that the Authorizer's built-in checks leave open.
type Rules interface {
	// Authorize reports whether the request is allowed, and why.
	Authorize(ctx context.Context, a Attributes) (allowed bool, reason string)
}

// Authorizer checks the user's groups, then the permissions of nodes, and then the rules. A request is allowed if any of
// them allows it. Only a Trusted user can access protected objects and Holt's administrative paths.
type Authorizer struct {
	view  func() fsm.View
	rules Rules
}

// NewAuthorizer returns an authorizer that reads the state through view, and asks rules last.
func NewAuthorizer(view func() fsm.View, rules Rules) *Authorizer { return &Authorizer{view, rules} }

// Authorize reports whether the request is allowed. The first matching case decides, so the denials for protected objects and
// Holt's own paths must come before the case for privileged users, whose groups can be impersonated.
func (z *Authorizer) Authorize(ctx context.Context, a Attributes) (allowed bool, reason string) {
	switch {
	case a.User.Trusted, !a.ResourceRequest && isPublic(a.Verb, a.Path):
		return true, ""
	case a.ResourceRequest && asksForProtected(a):
		return false, protected.Refusal
	case leaderMustProtect(a) && IsFromConsole(ctx):
		return false, "the console can change Secrets and ConfigMaps in kube-system only by name; apply or delete each object, or use kubectl"
	case !a.ResourceRequest && a.Path == "/holt/v1/renew" && a.Verb == "post" && a.User.In(NodesGroup):
		return true, ""
	case !a.ResourceRequest && a.Path == "/holt/v1/nodekeys" && a.Verb == "get" && a.User.In(NodesGroup):
		return true, "" // the handler checks the connection's certificate
	case !a.ResourceRequest && a.Path == feed.Path && a.Verb == "get" && a.User.In(NodesGroup):
		return true, "" // the feed is empty for a node that serves no sites
	case !a.ResourceRequest && a.Path == appsleep.WakePath && a.Verb == "post" && a.User.In(NodesGroup):
		return true, "" // any node can have a client of any Service
	case !a.ResourceRequest && strings.HasPrefix(a.Path, volumebackup.SessionPrefix) && a.User.In(NodesGroup):
		return true, "" // the handler admits only the node that is running the job
	case !a.ResourceRequest && a.User.In(NodesGroup) && derivesRights(a.Verb, a.Path):
		return false, "nodes cannot use the history, the console, the list of backups, holt why or holt plan; use the kubeconfig of a user"
	case !a.ResourceRequest && authorizesItself(a.Verb, a.Path):
		return a.User.Name != Anonymous && !a.User.In(UnauthenticatedGroup), ""
	case !a.ResourceRequest && a.Path == "/holt/v1/overview" && a.Verb == "get": // the report quotes objects of many kinds
		allowed, _ = z.Authorize(ctx, Attributes{User: a.User, ResourceRequest: true, Verb: "list", Group: "*", Resource: "*"})
		if !allowed {
			reason = "holt status requires permission to list all resources, which the cluster-admin role grants; " +
				"for a single namespace, run holt status -n NAMESPACE"
		}
		return allowed, reason
	case !a.ResourceRequest && strings.HasPrefix(a.Path, holtPathPrefix):
		return false, "only administrators and servers have access; use a server's admin.kubeconfig (impersonating an administrator is not enough)"
	case a.User.Privileged():
		return true, ""
	case a.User.Name == Anonymous, a.User.In(UnauthenticatedGroup): // rules never apply to unauthenticated users
		return false, ""
	}

	var nodeReason string
	if node, ok := a.User.NodeName(); ok && a.ResourceRequest {
		allowed, nodeReason = z.node(node, a)
		if allowed {
			return true, ""
		}
	}
	allowed, reason = z.rules.Authorize(ctx, a)
	if !allowed && nodeReason != "" {
		reason = strings.TrimSuffix(nodeReason+"\n"+reason, "\n")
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
	case !slices.Contains(readVerbs, a.Verb):
		return protected.Locked(key)
	}
	selectsJoinTokens := a.Resource == "secrets" && selectsOnly(a.Fields, "type", "holt.dev/join-token")
	return protected.Hidden(key) || selectsJoinTokens
}

// holtPathPrefix is the prefix of the paths that Holt serves in addition to the Kubernetes API, such as those for keys,
// snapshots and members. A rule for all URLs, which monitoring tools often have, does not grant access to them.
const holtPathPrefix = "/holt/"

// authorizesItself reports whether the path's handler authorizes each object itself, or shows no objects. Every
// authenticated user may call such a path, unless derivesRights closes it to nodes.
func authorizesItself(verb, path string) bool {
	asksForLeader := path == "/holt/v1/leader" && verb == "get"
	return asksForLeader || strings.HasPrefix(path, images.Path) || derivesRights(verb, path)
}

// derivesRights reports whether the path's handler takes the right to read an object for the right to read more, such as
// the object's past. That is wrong for a node, which may get any pod or volume that does not exist, so that it receives a
// 404, and which gains the right to an object by creating a mirror pod with that name.
func derivesRights(verb, path string) bool {
	switch {
	case path == "/holt/v1/plan":
		return verb == "post"
	case strings.HasPrefix(path, "/holt/v1/console/"), strings.HasPrefix(path, backupapi.Prefix):
		return true
	case path == "/holt/v1/diagnosis", path == "/holt/v1/namespace-overview", path == "/holt/v1/image-settings", strings.HasPrefix(path, "/holt/v1/history/"):
		return verb == "get"
	}
	return false
}

// isPublic reports whether anyone may make the request, even without credentials. The join handler checks the join token
// itself.
func isPublic(verb, path string) bool {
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
