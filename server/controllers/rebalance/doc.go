// Package rebalance spreads the replicas of Deployments out again after a node has joined or returned.
//
// One pod in the cluster moves at a time, in these steps:
//
//  1. A scan finds a pod whose node has at least two more replicas than a node that has recently become Ready, and asks the
//     scheduler where a copy would go (scan.go). The pod gets podmove.StartedAnnotation.
//  2. The next plan creates the replacement, which the scheduler places like any other pod.
//  3. Once the replacement is available, one plan charges the disruption budgets, and the next deletes the old pod (move.go).
//     If anything goes wrong before that, the replacement is deleted instead.
//
// Invariants:
//
//   - Moves come to an end. Only a pod that is older than its target's arrival moves, and its replacement is newer.
//   - A failed move is not repeated. The old pod keeps its annotation, which excludes its ReplicaSet until a node arrives later.
//   - Neither a Deployment nor a ReplicaSet is ever written. See package podmove for how they ignore the replacement.
//   - A new leader continues a move from the replacement's annotation. If the leader changes between the first two steps, the
//     move counts as failed.
//
// Unless a node has recently arrived, a scan reads only the nodes, once a minute. The controller's state belongs to the loop
// that runs it.
package rebalance
