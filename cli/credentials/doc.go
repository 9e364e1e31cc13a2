// Package credentials gives access to a cluster and takes it away, for holt kubeconfig, holt token and holt revoke. It
// grants roles, lists and revokes join tokens, and revokes certificates. All of that needs only the Kubernetes API.
//
// A role that can create pods could make its user root on a node. So a Grant either confines such a role to a namespace that
// enforces Pod Security, or fails, unless the administrator has plainly chosen otherwise.
package credentials
