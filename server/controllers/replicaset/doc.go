// Package replicaset keeps the requested number of pods for ReplicaSets and ReplicationControllers.
//
// A plan claims the pods, creates missing pods, deletes surplus pods in Kubernetes' order, and writes the status.
// Terminating pods do not count, so their replacements start at once. Pods that nodes reject again and again are
// replaced slowly. A ReplicationController is planned as an equivalent ReplicaSet. A pod that is moving to another node gets
// a stand-in, and the two count as one replica; see package podmove.
//
// A pod that has finished by the rule of package composepod is recorded in its ReplicaSet. From then on, that replica needs no pod
// and counts as available, even if the ReplicaSet is scaled to 0 and back.
//
// While a guard tries a ReplicaSet or has rejected it, the status counts none of its pods as ready.
//
// The controllers hold no state.
package replicaset
