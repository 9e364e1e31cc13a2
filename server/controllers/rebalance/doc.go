// Package rebalance spreads the replicas of Deployments out again after a node has joined or returned.
//
// One pod in the cluster moves at a time, in these steps:
//
//  1. A scan finds a pod whose node has at least two more replicas than a node that has recently become Ready, and asks the
//     scheduler where a copy would go (scan.go). It then starts the pod's move; see package podmove.
//  2. Once the stand-in has been ready for a while, the pod is deleted (move.go). If anything goes wrong before that, the move is
//     canceled instead.
//
// Invariants:
//
//   - Moves come to an end. Only a pod that is older than its target's arrival moves, and its stand-in is newer.
//   - A failed move is not repeated. The pod keeps startedAnnotation, which excludes its ReplicaSet until a node arrives later.
//   - Neither a Deployment nor a ReplicaSet is ever written.
//
// Unless a node has recently arrived, a scan reads only the nodes, once a minute. The controller's state belongs to the loop
// that runs it.
package rebalance
