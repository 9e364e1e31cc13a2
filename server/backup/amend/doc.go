// Package amend changes the objects of a backup before they are restored, so that old records cannot destroy newer data. It
// also lists what the restore does to each volume. A preview and a restore call the same function, Backup.
//
//	the backup's storage objects + the present state -> changed objects + a plan
//
// The changes are made before the restore takes effect. A patch afterward would race with controllers and agents.
//
//	amend.go       the order of the rules, and the stored form of the objects
//	objects.go     the storage objects of one state
//	present.go     what is known about the data as it is now
//	deletions.go   Retain stays, and no deletion of a volume is revived
//	snapshots.go   the same for volume snapshots
//	empty.go       no record leads to an empty volume in place of existing data
//	misplaced.go   no record leads a pod to an outdated copy
//	effects.go     where the restored records and the data disagree
//	reports.go     the reports of the restored Nodes
//
// After the loss of every machine, package totalloss makes further changes.
//
// Invariants:
//
//   - Data counts as gone only if every node has said so. Without a present state, all data may exist.
//   - No object is added, and no PVC is bound. Only an administrator's holt volume adopt attaches data to another PVC.
//   - An object that no rule changes keeps its bytes.
//
// The functions are pure.
package amend
