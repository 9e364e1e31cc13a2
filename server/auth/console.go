package auth

import (
	"context"

	"github.com/holt-project/holt/server/objects/protected"
)

type consoleKey struct{}

type consoleResult struct {
	user User
	err  error
}

// FromConsole marks a request that the console's port has authenticated, or rejected with err. Its user is never Trusted.
func FromConsole(ctx context.Context, user User, err error) context.Context {
	user.Trusted = false
	return context.WithValue(ctx, consoleKey{}, consoleResult{user, err})
}

// IsFromConsole reports whether the request has come through the console's port of this server.
func IsFromConsole(ctx context.Context) bool { return ctx.Value(consoleKey{}) != nil }

// leaderMustProtect reports whether only the leader can keep a write away from protected objects, because the request has no
// name. A leader up to v0.2.0 does not, and would answer a deletecollection with the cluster's keys.
func leaderMustProtect(a Attributes) bool {
	if a.Group != "" || a.Namespace != protected.Namespace {
		return false
	}
	if a.Resource != "secrets" && a.Resource != "configmaps" {
		return false
	}
	createsUnnamed := a.Verb == "create" && a.Name == ""
	return a.Verb == "deletecollection" || createsUnnamed
}
