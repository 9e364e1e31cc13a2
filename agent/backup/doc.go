// Package backup is the agent's part in the backups of volumes. It runs the jobs that the leader sends (see
// internal/contract/volumes/volumebackup), and has no schedule of its own.
//
//	volume -> shadow copy, finished while its pods are paused -> restic -> this agent -> leader
//	pod's backup command -> restic
//
//	Dir/NAME/data    the shadow copy of a volume (package shadow), which stays as a cache while the disk has room
//	Dir/NAME/cache   restic's cache for that volume
//	Dir/NAME/size    the bytes that the shadow copy takes; it is missing while a job changes the copy
//
// Invariants:
//
//   - restic never reads a volume that a pod can change, so it neither sees half a transaction nor follows a pod's symlink.
//   - All volumes of a job are finished during one pause, and nothing is copied before it is known that the pods can be paused.
//   - A command that fails or prints nothing fails the job, and the leader stores no snapshot of a failed job. So does a
//     failure in any part of a pipe.
//   - A restore keeps the holes of sparse files, so that the data fits into a volume of the old size.
//   - A command's error output goes only into Failure.Output, and never into a message or a log.
//   - Shadow copies give way before the disk gets close to its eviction threshold, even in the middle of a backup.
//
// Any goroutine may use a Service. Run is called once.
package backup
