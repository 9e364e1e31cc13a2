// Package podmove has the stored marks of a pod that moves to another node, which several controllers read.
//
// Package rebalance starts a move by giving the pod's ReplicaSet one extra pod, the replacement. As long as the old pod is
// active, the replacement does not count as a replica, so neither the ReplicaSet nor an autoscaler reacts to it. Deleting the
// old pod therefore completes the move in one write.
package podmove
