// Package keyring stores, distributes and rotates the keys that encrypt the servers' disks.
//
//	rotate -> new key into the leader's ring file -> its ID first in the Secret holt-keyring (replicated)
//	       -> each server: fetches the key from a peer -> its ring file -> encrypts with it -> re-encrypts older data
//	drop   -> no server or backup needs the key -> its ID out of the Secret -> the key out of the ring files
//
// The Secret kube-system/holt-keyring lists only the IDs of the keys, the primary key first. Keys travel between servers
// over TLS and never enter the log or a snapshot. A log entry would be encrypted with the previous key, so a leaked key
// would reveal its successor. They are stored with the backups only when sealed to the recovery key, whose public half is
// in the same Secret.
//
// Invariants:
//
//   - A server's ring file holds every key that its disk needs. A key is durable in the file before its first use, and
//     leaves the file after its last use.
//   - A server uses the primary key as soon as it has fetched it, and the previous key until then. If a new key is lost
//     with the server that made it, the leader lists its own keys instead.
//   - A key that is neither exported nor sealed stays listed while a backup may need it. A backup store that cannot be
//     checked counts as needing every key.
//   - A key is marked as sealed only after the location has it.
//   - A server never adds a recovery key's private half to its ring file, and never removes one that the user has put there.
//   - The Secret decides which keys the cluster uses. The file decides which keys a server can read. After a crash the
//     server follows the Secret again.
//
// Concurrency: any goroutine may use a Manager. Run is called once.
package keyring
