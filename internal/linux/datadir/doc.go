// Package datadir locks a data folder for one process, and replaces files in it atomically. A crash leaves the old file
// or the new file. All but Lock works on macOS and Windows too, for the files that commands write.
//
// Any goroutine may call Lock. The lock ends with the process, however the process ends. Writes that use the same
// temporary file must not overlap, so a file has one writer at a time unless Options.Unique is set.
package datadir
