// Package composepod has the pod annotations with which a translated Compose service asks its agent for Docker's behavior.
// Agents of v0.3.0 ignore them. It also has the marks from which the leader learns that a proxy depends on a service's pods.
package composepod
