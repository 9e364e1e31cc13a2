// Package backup writes the cluster's state to files and brings it back: on demand (holt snapshot), on a schedule, and
// into a running cluster or an empty store. Package recovery turns such a store into the data directory of a server.
//
//	magic, version | header length 4 | header (JSON) | frames of the body | 0 | SHA-256 of all before
//	body: the state machine's own snapshot, encrypted with the cluster's key ring or unencrypted
//
// Reading the header and verifying the checksum need no key. An encrypted body is bound to its header, so neither can be
// exchanged. The revision, object count and digest of the body must match the header.
//
//	save:     Linearize -> view -> file, streamed; writes go on meanwhile
//	restore:  file, checked as it is read -> save the present state -> amend -> pieces in the log (fsm.Stage) -> fsm.Replace
//
// A backup is staged as objects, which the servers decode as they arrive, so no server holds the whole file. Only the
// objects that package amend needs wait for the end of the file.
//
// The state from before a restore stays in the leader's Directory until an administrator removes it. It is removed at once
// if the restore has certainly failed.
//
// A restore replaces all objects except the running cluster's identity (see NewRestorer). The replacement is one log
// entry, so after a failure all servers have the old state or all have the new one.
//
// A restore never sends a key ring. The client decrypts a file of another cluster (Reopen) and sends it in plain text over TLS.
//
// If the cluster has a recovery key, each header also holds the key ring, sealed to that key, and so does the location.
// OpenKeys finds these keys for every command that takes an export.
//
// A Saver writes backups, a Restorer reads them back, and a Schedule keeps some on the server's disk. A Handler offers
// all three over HTTP to a Client. An Uploader copies a Schedule's files to a location. SaveTo and Fetch reach a bucket
// from the client's machine, so a new cluster needs no credentials for a restore.
//
// A Schedule also saves a backup when its newest one predates the cluster's keys, and when SaveNow asks for one. An Inventory
// reports which keys the retained backups need, so that holt keys drop can protect them. No listing enters the directory with
// the backups of volumes, which has too many files.
//
// Concurrency: a Handler, a Schedule and an Inventory may be used by any number of goroutines; Schedule.Run is called once.
// Everything else belongs to one goroutine at a time.
package backup
