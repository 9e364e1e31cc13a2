// Package podgc deletes the pods that no agent will delete:
//
//   - pods of nodes that no longer exist
//   - terminating pods of out-of-service nodes
//   - terminating pods that were never bound
//   - finished pods above a threshold: the oldest of the namespaces that have the most
//
// An unfinished pod is first marked as failed, so its Job can count it. Kubernetes waits 40 seconds before it believes
// that a node is gone, because its cache may be stale. The leader's view is current, so this controller does not wait.
// Only a pod that was created with the name of a missing node gets these 40 seconds. The node may be about to join, and
// the pod's controller would otherwise replace it in a tight loop.
//
// The controller remembers only since when each deleted Node has been missing. A pod that must not run twice is kept
// until that node must have killed it.
package podgc
