// Package totalloss changes a restored state for a cluster that has lost every machine, and chooses the backup of each claim.
// A restore and a drill choose with the same function, Match.
//
//	the state, after package amend + the catalog of volume backups -> a Plan -> changed objects
//
//	match.go     which backup each claim gets
//	amend.go     the Nodes and whatever depends on them, and the stored form of the changes
//	pods.go      pods and Jobs
//	volumes.go   claims, and the records of built-in volumes
//
// Invariants:
//
//   - No Node remains, and no unfinished pod is assigned to one, so a new machine may have any name.
//   - No pod starts on an empty built-in volume in place of one that may have had data. Its claim is either marked as
//     incomplete, or stays bound to a volume that no agent will create again.
//   - Records are left out, and never marked for deletion. An agent erases nothing without a record, so the data of an old
//     node that returns with its disk is listed as Unclaimed.
//   - Claims keep their UIDs, and no object is added.
//
// The functions are pure.
package totalloss
