// Package imagebackup copies the blobs of pushed images to a directory or to S3, and back. A backup file only
// contains their API objects.
//
//	DIR/sha256-HEX   a blob, unencrypted; all backups that use the directory share it
//	DIR/used-TIME    only of an Uploader: the blobs that were in use during the interval that began then
//
// A restore also finds DIR/*/sha256-HEX, which is how package blobs stores them on a server.
//
// Invariants:
//
//   - A blob gets its name in the directory only if its content matches its digest.
//   - A restore gives a namespace only the blobs that its own manifests name.
//   - An Uploader lists a blob before it uploads the blob, and deletes only blobs that no kept list names.
//
// Any goroutine may call Uploader.Failure.
package imagebackup
