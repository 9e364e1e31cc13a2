// Package volumedata describes what the nodes' disks really hold, so that nothing has to trust a record alone. A record is
// the PersistentVolume of a local volume, or the VolumeCopies object of a disk image. After a restore, it can be older than
// the data.
//
// Each agent compares its disk with its records, and reports the differences in an annotation of its Node. Disks joins these
// reports with the present records, and finds three kinds of mismatch:
//
//	data without a record        Unclaimed: it stays until an administrator adopts or discards it
//	a record without data        the volume is Unavailable, and no pod starts on an empty one instead
//	data on an unexpected node   both of the above; holt volume adopt points the record to the data
//
// The data of a deleted volume stays where it is, with a mark that says when it was deleted. That is the trash.
//
//	report.go   a node's report
//	label.go    the claim that the data belongs to
//	trash.go    the cluster's setting for the trash
//	routes.go   what an administrator can ask a node to do with unused data
//	disks.go    the join of reports and records
//	health.go   a volume's health, and the commands that repair it
//	unused.go   the verdict on unused data, and the command that adopts it
//	places.go   the ranking of all places where a claim's data may be: live, retained, trashed or backed up
//	recency.go  which unused data of one claim was in use last
//
// misplaced.go has the mark with which a restore keeps pods away from an outdated copy, and nextclaim.go the claim that a command
// is about to create again.
//
// Invariants:
//
//   - A report may block a deletion or the creation of an empty volume. It never binds a claim and never grants access.
//   - A report comes from a node, so ReportOf drops every name that is not valid, and names are safe to print in a command.
//
// The functions are pure.
package volumedata
