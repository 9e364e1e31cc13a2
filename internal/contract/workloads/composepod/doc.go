// Package composepod has the pod annotations with which a translated Compose service asks its agent for Docker's behavior.
// It also has the marks from which the leader recognizes such a service.
//
// finish.go has the marks of a service that has run to its end: the agent sets a condition on the pod, the ReplicaSet records the
// replica, and the Deployment gets FinishedCondition once all have finished.
//
// The words of a command that come from variables are in a Secret. arguments.go has the form in which a pod refers to them.
// files.go, limits.go and devices.go have the annotations for a container's files, for its limits, and for devices of its node.
package composepod
