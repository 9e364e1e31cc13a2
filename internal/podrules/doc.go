// Package podrules holds the rules about pods and their nodes that servers and agents must apply alike: defaults, the QoS
// class, sums of resources, and what counts as a sidecar, a finished pod and a ready node.
// References lists the Secrets and ConfigMaps of a pod, for the node authorizer and for holt deploy.
//
// Kubernetes is the specification of each rule. Only the Default functions and RoundUp change their argument, so the other
// functions may be given the shared objects of a cache or of the state.
package podrules
