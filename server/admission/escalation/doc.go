// Package escalation is the admission step that keeps users from granting permissions that they do not have themselves.
//
// Its test is in server/auth/rbac, because it needs that package's roles and bindings.
package escalation
