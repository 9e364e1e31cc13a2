// Package logstore keeps the end of deleted pods' logs, and serves the logs of live and deleted pods to the servers.
// See server/monitoring/history/logs/DESIGN.md for the design.
//
// A deleted pod has one file NAMESPACE_UID in DirName: a header of JSON on one line, then the ends of its log files as they
// were. The file's modification time is the time of the pod's removal.
//
// Invariants:
//   - The directory never exceeds MaxBytes or MaxFiles, not even during a write. The largest namespace loses its oldest pod
//     first.
//   - A copy that fails is logged, and does not fail the pod's removal. No write waits for the disk.
//   - A killed agent leaves a whole file or no file. A file that a power cut has torn loses only its own lines.
//   - A reader sees a pod's logs either before or after Retire. It follows no link in the node's log directory.
//   - Memory holds only each file's name, size and time. The only timer is for the oldest file.
//
// Any goroutine may use a Store.
package logstore
