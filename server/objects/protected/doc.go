// Package protected names the objects that hold the cluster's own keys and revocations. No role reaches them. Only an
// administrator's own certificate and the servers do; server/auth/DESIGN.md lists where that is enforced.
//
// The name decides, and never the type or a label. So a name is protected before its object exists, and an object
// never enters or leaves the set by an update.
package protected
