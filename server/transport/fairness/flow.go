package fairness

import (
	"context"
	"strings"

	"github.com/holt-project/holt/server/auth"
)

// Flow identifies the user and the tenant that a request counts against.
type Flow struct {
	tenant tenantID
	user   string
}

// tenantID identifies a namespace, a single user, or the administrators.
type tenantID struct {
	name           string
	administrators bool
}

// FlowOf returns the flow of a user's request. ctx is the request's context; see WithAdministrator.
func FlowOf(ctx context.Context, user auth.User) Flow {
	flow := Flow{tenant: tenantID{name: user.Name}, user: user.Name}
	if account, ok := strings.CutPrefix(user.Name, auth.ServiceAccountPrefix); ok {
		namespace, _, _ := strings.Cut(account, ":")
		flow.tenant.name = user.Name[:len(auth.ServiceAccountPrefix)+len(namespace)]
		return flow
	}
	if user.Privileged() || ctx.Value(administratorKey{}) == user.Name {
		flow.tenant = tenantID{administrators: true}
	}
	return flow
}

// IsMachine reports whether the user is a node or a server.
func IsMachine(user auth.User) bool { return user.In(auth.NodesGroup) || user.In(auth.ServersGroup) }

// administratorKey finds the name of an administrator in a context.
type administratorKey struct{}

// WithAdministrator returns a context in which FlowOf counts the user as an administrator, if a role such as cluster-admin
// allows that user everything. Otherwise it returns ctx. A service account always counts against its namespace, so that an
// operator with wide permissions does not use up the administrators' reserve.
func WithAdministrator(ctx context.Context, authz auth.Rules, user auth.User) context.Context {
	if user.Privileged() || IsMachine(user) || strings.HasPrefix(user.Name, auth.ServiceAccountPrefix) {
		return ctx
	}
	everything := auth.Attributes{User: user, ResourceRequest: true, Verb: "*", Group: "*", Resource: "*"}
	allowed, _ := authz.Authorize(ctx, everything)
	if !allowed {
		return ctx
	}
	return context.WithValue(ctx, administratorKey{}, user.Name)
}
