// Package eviction keeps the node from running out of memory, disk, inodes and process IDs, as the kubelet does.
//
// Every second the Manager compares the node's signals with the thresholds. It acts on a hard threshold at once, and on a
// soft threshold after its grace period. For disk space it first removes unused images, the logs of finished pods and as
// much of the volume trash as it needs. Then it evicts the first pod of Rank and measures again. Every 10 s it also evicts pods
// above their own storage limits.
//
// Invariants:
//   - The Manager waits for an evicted pod to terminate before it evicts the next.
//   - Static pods and pods of a system priority are never evicted.
//   - A condition stays for the transition period after its threshold was last met, so it does not flap.
//   - A signal that cannot be measured meets no threshold.
//
// Run belongs to one goroutine. Any goroutine may call Admit and Conditions.
package eviction
