// Package location reads and writes the place where a cluster keeps its backups, which is a prefix in an S3 bucket or a
// directory. Both have the same layout, so one can be copied to the other:
//
//	CLUSTER/SERVER/holt-TIME.snapshot   backups of the cluster's state (package backup)
//	CLUSTER/_images/                    pushed images (package imagebackup)
//	CLUSTER/_volumes/                   backups of volumes (package volumes)
//
// CLUSTER is the start of the cluster's ID. No server's name begins with an underscore.
//
// Invariants:
//
//   - A file appears completely or not at all, and is durable when Put returns.
//   - An error matches fs.ErrNotExist only if the location is there and lacks the file. A missing bucket or directory is a
//     different error, so an unmounted disk never looks like an empty one.
//
// Any goroutine may use a Location.
package location
