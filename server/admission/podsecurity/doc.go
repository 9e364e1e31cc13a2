// Package podsecurity enforces the Pod Security Standards that a namespace's labels select, with Kubernetes' policy
// library.
//
// A pod that violates the enforce level is rejected. A pod or template that violates the warn level causes a warning. The
// default level is privileged. There are no exemptions, not even for controllers.
//
// Step is safe for concurrent use.
package podsecurity
