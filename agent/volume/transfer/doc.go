// Package transfer is the agent's part of holt volume move, export and import, and it opens volumes for backups and restores.
// See internal/contract/volumes/transfer for the routes, and DESIGN.md for the steps.
//
// Invariants:
//
//   - A transfer holds its volume in memory, and then checks that no pod uses it. Admit rejects pods while it is held.
//   - A hold ends with its request. A move that is no longer held is canceled before a pod starts.
//   - A directory is replaced by a single rename, after its new content is synced and verified.
//   - A transfer that can leave something behind has a work directory, until settle has cleaned up. The source of a move keeps
//     it in memory if its disk is full.
//   - A volume's directory is removed only if the API shows the outcome of the very move that its work directory records,
//     and the node that has the volume still exists. That record is removed before a pod or an import changes the data.
//   - A move never overwrites a directory, and a restore replaces data only if it was asked to.
//   - A move, an import or a restore fails rather than fill the disk up to its eviction threshold.
//
// A Service is safe for concurrent use. No goroutine outlives the call that has started it.
package transfer
