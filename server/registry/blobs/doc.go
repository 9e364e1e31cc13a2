// Package blobs keeps the files of pushed images on one server's disk.
//
//	SPACE/sha256-HEX   a blob; SPACE is the UID of its namespace
//	uploads/           unfinished blobs; emptied by Open
//
// Invariants:
//
//   - A blob gets its name only after its digest is checked and its content is synced.
//   - Blobs and uploads together stay within the quota, and leave the reserve free on the disk. A temporary file only has to
//     leave the reserve free.
//   - A Writer whose Owner has a Tenant also stays within that namespace's limits.ImageShare.
//   - Sweep spares each blob for Lease after its last Commit or Hold, and after Open.
//   - A Reader that finds wrong content removes the blob, and fails before it returns the last bytes.
//
// Any goroutine may use a Store. Only one goroutine at a time may use a Writer or a Reader.
package blobs
