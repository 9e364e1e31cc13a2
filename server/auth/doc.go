// Package auth authenticates and authorizes requests. See DESIGN.md for the reasons.
//
// An identity is a client certificate of the cluster's CA, or a bearer token (server/auth/tokens). A certificate's
// common name is the user, and its organizations are the groups.
//
//   - Administrators (system:masters) and servers may do everything. Only their own certificates reach the cluster's keys
//     (server/objects/protected) and the paths for backups, encryption keys, members and upgrades. Impersonation does not.
//   - A node may read the objects that every node needs, and the ConfigMaps and Secrets of its pods. It may write its
//     own Node, its pods and events, and request tokens for its pods.
//   - The table in server/routes says who may call each of Holt's own routes.
//   - Roles decide for other users (server/auth/rbac).
//   - Anonymous callers get health, version and the routes for joining, whatever the roles say.
//
// An Authorizer reads the current state for every decision and may be used by any goroutine.
package auth
