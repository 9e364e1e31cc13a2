// Package repository stores one restic repository in a backup location, and runs restic's maintenance commands on it. The
// files have restic's usual layout, so stock restic can open the repository directly in the bucket.
//
//	restic on a node -> agent -> leader: Session (Append or Read) -> location
//	restic on a server ------------------> Session (Manage or Read) -> location
//
// Invariants:
//
//   - A file is stored only if its name is the SHA-256 of its content, so an upload can never change an existing file.
//   - A session for a node stores no key and no config, and deletes nothing but its own locks.
//   - A node's snapshot is stored only by Commit, so a backup that fails or is interrupted leaves none.
//   - A key file has the lowest cost for scrypt, so a password must be as strong as a key. Password returns such a one.
//   - A repository counts as damaged only if the location has answered every request.
//
// The caller must not run two operations on a repository at once, except for Dump. Any goroutine may use a Session.
package repository
