// Package inventory compares the volumes on this node's disk with the cluster's records, reports the differences, and keeps
// the data of deleted volumes in the trash. See internal/contract/volumes/volumedata for the report, and DESIGN.md for every place
// that erases or overwrites a volume's data.
//
//	volumes/.labels/NAME.json     the tag of a local volume: its label, and its mark if it is in the trash
//	diskimages/NAME/label.json    the tag of a disk image
//
// Data in the trash stays where it was, so a restored record finds it there.
//
//	inventory.go   the loop, and what it needs from the agent
//	api.go         the requests to a server
//	tag.go         the tags on disk
//	report.go      the comparison of disk and records
//	trash.go       how data enters and leaves the trash
//	reclaim.go     the deletion of local volumes
//	handler.go     the routes of holt volume adopt, discard and trash
//
// Invariants:
//
//   - Data is erased only if it has a mark, if its record is being deleted, or if an administrator discards it. Other
//     data without a record never expires.
//   - Before it erases anything, the agent holds the volume and asks a server again. If no server answers, the data stays.
//   - A mark is removed before a pod or an import changes the data.
//   - The time in the trash is measured while the agent runs, so a wrong clock expires nothing.
//
// An Inventory is safe for concurrent use.
package inventory
