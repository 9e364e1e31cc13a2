// Package amend changes the objects of a backup before they are restored, so that old records cannot destroy newer data,
// repeat finished work, kill pods or reopen access. It also lists what the restore does to each volume, and what it holds back.
// A preview and a restore call the same function, Backup.
//
//	some of the backup's objects + the present state -> changed objects + a plan
//
// The changes are made before the restore takes effect. A patch afterward would race with controllers and agents.
//
//	amend.go       the order of the rules, and the stored form of the objects
//	objects.go     the objects of one state that the rules need
//	present.go     what is known about the data as it is now
//	deletions.go   Retain stays, and no deletion of a volume is revived
//	snapshots.go   the same for volume snapshots
//	empty.go       no record leads to an empty volume in place of existing data
//	misplaced.go   no record leads a pod to an outdated copy
//	bindings.go    access that has been revoked stays revoked
//	jobs.go        no finished Job or run of a CronJob is repeated
//	pods.go        running pods stay where they are, or get their grace period
//	effects.go     where the restored records and the data disagree
//	reports.go     the reports of the restored Nodes
//
// After the loss of every machine, package totalloss makes further changes.
//
// Invariants:
//
//   - Data counts as gone only if every node has said so. Without a present state, all data may exist.
//   - No PVC is bound. Only an administrator's holt volume adopt attaches data to another PVC.
//   - The only objects that are added are present ones: pods, their Nodes, and the Jobs of the backup's CronJobs.
//   - A running pod keeps its name until it has stopped, so a StatefulSet cannot start it a second time. There are two exceptions,
//     in which its agent kills it at once: the backup has another namespace, or another pod without a controller, under its name.
//   - A run of a CronJob that may have happened is skipped. Without the cluster's own later state, that is every run that is due,
//     unless the CronJob is suspended.
//   - No subject regains a role binding that the cluster's own later state lacks, unless the options say so. The ServiceAccounts
//     of a deleted namespace keep their bindings inside it.
//   - An object that no rule changes keeps its bytes.
//
// The rules see the present state shortly before the restore takes effect. A pod or Job that starts in between is removed.
//
// The functions are pure.
package amend
