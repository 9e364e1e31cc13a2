// Package podmove is the one way to start a pod beside the pod that it is to replace, and says what a workload's replicas are in
// the meantime. Failover, drains and rebalancing all use it.
//
// A move has three steps:
//
//  1. A controller or the eviction API annotates the pod, which is called the original.
//  2. The ReplicaSet's controller creates a stand-in. The two pods share one Slot, and count as one replica.
//  3. Deleting the original completes the move. Removing its annotation cancels the move, and the ReplicaSet's controller then
//     deletes the stand-in. Either is a single write, so a new leader needs nothing from the previous one.
//
// A stand-in can itself be moved, and all these pods stay in the same slot. Only the pods of ReplicaSets move.
package podmove
