// Package datadir locks a data directory for one process, and replaces files atomically, so that a crash leaves either the
// old file or the new one. It also measures and preallocates disk space. Everything except Lock, Preallocate and Allocated
// also works on macOS and Windows, for the files that commands write.
//
// Any goroutine may call Lock. The lock is released when the process exits, even by a crash. Writes that use the same
// temporary file must not overlap, so a file has one writer at a time unless Options.Unique is set.
package datadir
