// Package replica keeps the blobs of all ImageManifests, and of the namespaces in the trash, on every server.
//
// A server gets a blob from a client, or fetches it from another server. Spread asks all servers to fetch, and Run
// fetches what this server has missed. Servers use these routes among themselves:
//
//	GET, HEAD  /holt/v1/blobs/SPACE/DIGEST   the server's own file
//	POST       /holt/v1/blobs/SPACE/         a list of blobs; the answer comes once the server holds them all
//
// If no server has a blob, the leader's Restorer may bring it back from a backup. Pulls wait for that (AwaitRestore).
//
// Invariants:
//
//   - Spread succeeds only if a majority of the voters has held all its blobs since the call began.
//   - A server removes a blob only based on a linearized view. Without a quorum it removes nothing.
//   - A blob is fetched only once at a time, and the fetch outlives the request that began it.
//
// Any goroutine may use a Replica.
package replica
