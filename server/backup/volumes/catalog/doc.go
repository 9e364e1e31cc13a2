// Package catalog lists a cluster's volume backups and recovery points. The list is kept in the backup location, next to the
// restic repositories, so it survives the cluster and no restore can turn it back:
//
//	_volumes/_catalog/backup-ID.json           a Backup
//	_volumes/_catalog/repository-NAME.json     what the leader knows about one Repository
//	_volumes/_catalog/point-ID.json            a Point, which refers to Backups
//	_volumes/_catalog/lineage-UID.json         the Lineage of a restored namespace
//	_volumes/namespace-UID/                    a restic repository with the objects of a namespace's points
//	_volumes/NAME/                             a restic repository (package repository)
//
// The files are not encrypted, so that you can find the repository of a claim without Holt, and so that they open with an
// export of the keys from before a rotation. They hold names, times and sizes, but no data.
//
// Invariants:
//
//   - A backup exists once its file does. That file is written after the snapshots of all its volumes, so claims that were
//     captured together are listed together or not at all.
//   - A point is not marked complete, because a backup can be damaged or forgotten later. Contents.IsComplete decides.
//   - Only the leader writes the catalog. It sets the times and the order, so a node cannot make a backup expire.
//
// Any goroutine may use a Catalog. Contents never change.
package catalog
