// Package namespacetrash keeps the objects of deleted namespaces for as long as the nodes keep their volumes. See DESIGN.md for
// the reasons, and package trashed for the functions that read the trash.
//
//	keeper.go   the leader's loops: one notes the state when a namespace begins to terminate, and the other writes
//	save.go     what is saved, and which namespaces leave early to make room
//	remove.go   expiry, tombstones, and parts that no entry names
//	routes.go   listing, reading and erasing, for cluster administrators
//
// Invariants:
//
//   - Nothing waits for the trash. If a namespace cannot be saved, it is deleted all the same.
//   - Nothing is saved while the trash of volumes is off, or before all servers know features.RecoveryPoints.
//   - An entry is written after its parts, so an entry is always complete.
//   - A deletion is saved at most once. Its entry, or a tombstone in its place, stays until the Namespace is gone.
//
// Any goroutine may use a Trash, but calls of the function that Lead returns must not overlap.
package namespacetrash
