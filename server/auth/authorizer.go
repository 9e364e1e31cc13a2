package auth

import (
	"context"
	"slices"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/routes"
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

// Authorize reports whether the request is allowed. The denials for protected objects and Holt's own paths must come
// before authorizeByRole, because that allows privileged users everything, and their groups can be impersonated.
func (z *Authorizer) Authorize(ctx context.Context, a Attributes) (allowed bool, reason string) {
	if a.User.Trusted {
		return true, ""
	}
	if !a.ResourceRequest {
		return z.authorizePath(ctx, a)
	}
	if asksForProtected(a) {
		return false, protected.Refusal
	}
	return z.authorizeByRole(ctx, a)
}

// authorizePath decides a request that is not for a resource. The table of routes says who may call Holt's own paths.
func (z *Authorizer) authorizePath(ctx context.Context, a Attributes) (allowed bool, reason string) {
	isNode := a.User.In(NodesGroup)
	isLoggedIn := a.User.Name != Anonymous && !a.User.In(UnauthenticatedGroup)
	callers := callersOf(a.Verb, a.Path)
	switch {
	case callers == routes.Anyone, callers == routes.Nodes && isNode:
		return true, ""
	case callers == routes.Users && isNode:
		return false, "nodes cannot use the history, the console, the list of backups, holt why or holt plan; use the kubeconfig of a user"
	case callers == routes.Users, callers == routes.UsersAndNodes:
		return isLoggedIn, ""
	case callers == routes.ClusterReaders:
		allowed, _ = z.Authorize(ctx, Attributes{User: a.User, ResourceRequest: true, Verb: "list", Group: "*", Resource: "*"})
		if !allowed {
			reason = "holt status requires permission to list all resources, which the cluster-admin role grants; " +
				"for a single namespace, run holt status -n NAMESPACE"
		}
		return allowed, reason
	case callers == routes.ByRole:
		return z.authorizeByRole(ctx, a)
	}
	return false, "only administrators and servers have access; use a server's admin.kubeconfig (impersonating an administrator is not enough)"
}

// authorizeByRole checks the user's groups, the permissions of nodes, and the rules.
func (z *Authorizer) authorizeByRole(ctx context.Context, a Attributes) (allowed bool, reason string) {
	switch {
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

// callersOf returns who may make a request that is not for a resource.
func callersOf(verb, path string) routes.Callers {
	if route := routes.All.Find(verb, path); route != nil {
		return route.Callers
	}
	switch {
	case isPublic(verb, path):
		return routes.Anyone
	case strings.HasPrefix(path, holtPathPrefix):
		return routes.Administrators
	}
	return routes.ByRole
}

// isPublic reports whether the request asks for the server's health or version.
func isPublic(verb, path string) bool {
	if verb != "get" && verb != "head" {
		return false
	}
	switch path {
	case "/healthz", "/livez", "/readyz", "/version":
		return true
	}
	return strings.HasPrefix(path, "/healthz/") || strings.HasPrefix(path, "/livez/") || strings.HasPrefix(path, "/readyz/")
}
