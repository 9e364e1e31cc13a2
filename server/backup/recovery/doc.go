// Package recovery brings a cluster back while none of its servers runs. It works on a data directory and on stored backups.
// Package backup restores into a running cluster instead.
//
//	Recover           a server's disk has survived, but the majority is lost    recover.go
//	Restore           all servers are lost, and the agents may have survived    restore.go
//	RestoreLocation   every machine is lost, so the volumes are restored too    location.go
//
// A restore first loads the whole backup into memory, and makes sure that the old servers are gone (oldservers.go). It then
// writes the state to a temporary directory, and renames that into place last. So after a crash the data directory has no
// state, a server refuses to start from it, and the restore can be repeated.
//
// RestoreLocation takes the objects of each namespace from its last complete recovery point (points.go).
//
// The other functions only read, and also serve the restore drill. FindBackup chooses a backup in a location, ListBackup
// decodes its objects, and a DataCheck reads back the volumes and images that belong to it.
//
// Recover and the restores hold the lock of the data directory, so they fail while a server uses it.
package recovery
