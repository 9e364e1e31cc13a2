// Package rootca keeps the ConfigMap kube-root-ca.crt in every namespace, and reverts changes to it. Pods verify the API
// with the CA certificates in it, of which there are two during a rotation.
//
// The controller holds no state.
package rootca
