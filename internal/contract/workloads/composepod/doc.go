// Package composepod has the pod annotations with which a translated Compose service asks its agent for Docker's behavior.
// It also has the marks from which the leader learns that a proxy depends on a service's pods.
//
// The words of a command that come from variables are in a Secret. arguments.go has the form in which a pod refers to them.
package composepod
