// Package replicated is the agent's part of the StorageClass "replicated". Such a volume has a copy on each of two nodes, and
// every write goes to both, so a pod can fail over to the other node without losing data. The Linux kernel's DRBD replicates
// the writes. This package configures DRBD, and decides whether the copy on this node may be used.
//
// The other parts of the feature are:
//
//	server/controllers/replicatedvolume  failover: the leader chooses the primary node, and replaces lost copies
//	internal/contract/volumes/copies             the volume's record (a VolumeCopies object), which says which copies are up to date
//	agent/volume/sized                   creates and mounts the disk image of each copy, and calls this package as its Mirror
//	agent/volume/drbd                    runs DRBD's commands
//
// A failover begins when the leader writes another primary into the record. That node's agent then promotes its DRBD device
// (view.shouldPromote), while the old primary, if it is still running, kills its pods (volume.killPodsIfLost).
//
// DESIGN.md explains the numbered rules that the comments refer to. The main files are:
//
//	rules.go   pure functions that decide what to do, given a record and the kernel's status
//	volume.go  each volume's loop: read the record, read the kernel's status, decide, act
//	answer.go  answers DRBD when it asks for permission, for example to write without its peer
//
// Invariants:
//
//   - Every acknowledged write is on every copy that can be promoted.
//   - No decision depends on a clock. Time is used only to pace retries.
//   - The record is read before the kernel's status, and is written only if it has not changed since.
//
// All methods are safe for concurrent use.
package replicated
