// Package rbac authorizes requests by the roles and bindings of rbac.authorization.k8s.io.
//
//	user, groups -> index of bindings by subject -> role that a binding names -> rules -> allowed?
//
// An Authorizer decides requests and lists a user's rules. Rules are compared by pure functions (rules.go). Package
// server/admission/escalation uses them to keep users from granting permissions that they lack.
//
// Invariants:
//
//   - Each decision reads one View, through the store's index of bindings by subject. There is no cache that could lag.
//     The cost depends only on the bindings of the user and the user's groups, cluster-wide and in one namespace.
//   - A binding whose role is missing grants nothing, and the reason for the denial mentions the missing role.
//   - Rules only allow. A request that no rule allows is denied.
//
// Concurrency: everything may be called by any number of goroutines.
package rbac
