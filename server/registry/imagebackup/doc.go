// Package imagebackup copies the blobs of pushed images to a location, and back. A backup file only contains their API
// objects.
//
//	DIR/sha256-HEX.DATAKEY.enc   a blob, as an encrypted stream that is bound to its digest
//	DIR/sha256-HEX               an unencrypted blob
//	DIR/key-DATAKEY-RINGKEY      a wrapping: the data key DATAKEY, encrypted with the key RINGKEY of a cluster's ring
//
// All backups that use the directory share its blobs. Only an Uploader writes these files:
//
//	DIR/used-TIME                the blobs that were in use during the interval that began then
//	DIR/verified                 when all blobs were last read back
//	DIR/BLOB.damaged             an empty marker: the file BLOB could not be read back
//
// Client.Restore also finds DIR/*/sha256-HEX, which is how package blobs stores them on a server.
//
// Invariants:
//
//   - A blob gets its name in the directory only if its content matches its digest.
//   - A data key's wrappings are stored before its first blob. Its ID is in all their names, so writers with different data
//     keys never replace each other's files.
//   - A wrapping is removed only while another wrapping opens the data key with a key that the cluster still has.
//   - An unencrypted blob that is still retained is removed only after its encrypted copy has been read back.
//   - A restore gives a namespace only the blobs that its own manifests name.
//   - An Uploader lists a blob before it uploads the blob, and deletes only blobs that no kept list, no manifest, no
//     namespace in the trash and no recovery point names.
//
// Any goroutine may use an Uploader, but calls of Run must not overlap. A Client belongs to one goroutine.
package imagebackup
