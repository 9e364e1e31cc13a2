// Package eviction keeps the node from running out of memory, disk, inodes and process IDs, as the kubelet does.
//
// Every second the Manager compares the node's signals with the thresholds. It acts on a hard threshold at once, and on a
// soft threshold after its grace period. For disk space it first removes unused images, the logs of finished pods and as
// much of the volume trash as it needs. Then it evicts the first pod of Rank and measures again. Every 10 s it also evicts pods
// above their own storage limits.
//
// # Local volumes
//
// A local volume has no size limit, and evicting a pod does not shrink it. So when the disk of the volumes runs short, the
// Manager first looks for a volume that is filling it. Growth decides, and not size, because many requests are defaults that
// nobody has chosen. The Manager evicts that volume's pods, and AdmitVolume keeps their replacements waiting. It also lowers the
// disk's thresholds, so that the other pods keep running and can start. See internal/contract/volumes/overflow for how a stop ends.
//
//	volumes.go    when a volume is stopped and released
//	resume.go     when a stopped volume may be used, and when it is stopped again
//	growth.go     which volume is filling the disk
//	surveyor.go   when the volumes are measured
//	stops.go      the stopped volumes, and the Node's annotation
//
// Invariants:
//   - The Manager waits for an evicted pod to terminate before it evicts the next, except for the pods of one volume.
//   - Static pods and pods of a system priority are never evicted.
//   - A pod is evicted for a disk only if that frees space, or if its volume is filling the disk.
//   - Volumes are walked only when their disk runs short, or when its free space has changed by an eighth.
//   - A condition stays for the transition period after its threshold was last met, so it does not flap. Only a change of the
//     stopped volumes, or of their lowered threshold, ends that period early.
//   - A signal that cannot be measured meets no threshold.
//
// Run belongs to one goroutine. Any goroutine may call Admit, AdmitVolume and Conditions.
package eviction
