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
	flow := Flow{tenant: tenantID{name: TenantName(user)}, user: user.Name}
	isAdministrator := user.Privileged() || ctx.Value(administratorKey{}) == user.Name
	if isAdministrator && !strings.HasPrefix(user.Name, auth.ServiceAccountPrefix) {
		flow.tenant = tenantID{administrators: true}
	}
	return flow
}

// TenantName returns the same name for all service accounts of a namespace, because a namespace can create any number of
// them. For every other user, it returns the user's name.
func TenantName(user auth.User) string {
	account, isServiceAccount := strings.CutPrefix(user.Name, auth.ServiceAccountPrefix)
	if !isServiceAccount {
		return user.Name
	}
	namespace, _, _ := strings.Cut(account, ":")
	return user.Name[:len(auth.ServiceAccountPrefix)+len(namespace)]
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
