// Package imagebackup copies the blobs of pushed images to a folder or to S3, and back. A backup's file has only their objects.
//
//	FOLDER/sha256-HEX   a blob, unencrypted; all backups that use the folder share it
//	FOLDER/used-TIME    only of an Uploader: the blobs that were in use during the interval that began then
//
// Invariants:
//
//   - A blob gets its name in the folder only if its content matches its digest.
//   - A restore gives a namespace only the blobs that its own manifests name.
//   - An Uploader lists a blob before it uploads the blob, and deletes only blobs that no kept list names.
//
// Any goroutine may call Uploader.Failure.
package imagebackup
