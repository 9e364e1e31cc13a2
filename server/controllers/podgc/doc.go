// Package podgc deletes the pods that no agent will delete:
//
//   - pods of nodes that no longer exist
//   - terminating pods of out-of-service nodes
//   - terminating pods that were never bound
//   - finished pods above a threshold: the oldest of the namespaces that have the most
//
// An unfinished pod is first marked as failed, so its Job can count it. Kubernetes waits 40 seconds before it believes
// that a node is gone, because its cache may be stale. The leader's view is current, so this controller does not wait.
//
// The controller holds no state.
package podgc
