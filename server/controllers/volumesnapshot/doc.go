// Package volumesnapshot takes the volume snapshots of Holt's own driver. It does the work of Kubernetes' snapshot
// controller and of a driver's snapshotter, with their names and statuses.
//
//	VolumeSnapshot -> VolumeSnapshotContent snapcontent-UID -> record snapshot-UID, which an agent fills
//
// Kubernetes' controller may run beside this one for other drivers, and then handles Holt's objects too. Both create the same
// content, so either may be first. This controller marks its errors, and does not replace another controller's error.
//
// Invariants:
//
//   - The objects of other drivers are never written.
//   - A record is created once for a content. A later copy would capture a different point in time.
//   - A new record fits its node, the namespace's share of that node, and the namespace's storage quotas.
//   - Only a deleted content with the policy Delete deletes a record, and never the record of a volume.
//   - A claim stays until its volume snapshots are taken. A volume snapshot stays while a claim waits to be restored from it.
package volumesnapshot
