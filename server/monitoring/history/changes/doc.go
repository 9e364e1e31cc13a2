// Package changes keeps a week of edits, restarts, changes of health and Events, and answers queries about them.
//
//	the store's events -> recorder (in batches) -> journal (memory) -> archive (once a minute) -> encrypted files
//
// A stream is one class of types in one namespace. Each stream has its own files of at most 64 KiB, called segments.
// That way, making room only takes deleting the oldest file of the largest stream, and a query reads only its namespace.
// Only a small description of each segment stays in memory. The records on disk do not.
//
// Invariants:
//
//   - Each server records by itself. The history never proposes, never calls fsync, and never makes Apply wait.
//   - No revision is recorded twice. A record has the time at which a current server saw it, or the time that its object states.
//   - A change that is skipped, evicted or damaged lies within a gap, which queries report.
//   - A namespace that exceeds a limit loses its own changes first. A file is never removed because reading it failed.
//   - A record's user comes from the log, never from an object. A deletion belongs to the user who asked for it, even if a
//     finalizer or a grace period delays it.
//   - No record holds a value of a Secret, or names a protected object. No answer shows the command or the labels of a Compose service.
//   - The history never keeps a key from being dropped. A segment keeps its key in memory until it is encrypted again.
//
// Concurrency: Run is called once. It has one goroutine for the recorder and one for the archive, and abandons the archive
// if the disk hangs during shutdown. Any goroutine may call Serve.
package changes
