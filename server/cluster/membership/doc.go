// Package membership admits servers and agents to the cluster.
//
// The cluster's CA, its gossip key and the join tokens are Secrets in kube-system, so every server can admit a node.
// Only a hash of a token's secret is stored. A valid token yields a certificate for the token's role and the requested
// name. A name or an address that belongs to another machine is rejected (claim.go). Renew gives an agent a new
// certificate, optionally for a new address. See package jointoken for the format of a token's Secret.
//
// An agent's certificate that has expired or is not valid yet can be renewed without a token, but only if the current CA
// signed it, its name is not revoked, and its Node still belongs to the same machine (expired.go).
//
// Members adds servers to the Raft group. Group lets administrators list and remove servers and transfer leadership. A
// ConfigMap records each server that an administrator has removed.
//
// A program that is too old for this build is rejected; see package compat.
//
// A Joiner is the other side: it asks the leader to add its own server, and asks again if that server was removed as dead.
//
// Any goroutine may use a Handler or a Group.
package membership
