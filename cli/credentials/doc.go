// Package credentials lists and revokes join tokens, and revokes certificates, for holt token and holt revoke.
// Both are Secrets in kube-system, so the functions need only the Kubernetes API.
package credentials
