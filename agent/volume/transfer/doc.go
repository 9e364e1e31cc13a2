// Package transfer is the agent's part of holt volume move, export and import. internal/contract/transfer has the routes,
// and DESIGN.md the steps.
//
// Invariants:
//
//   - A transfer holds its volume in memory, and then checks that no pod uses it. Admit refuses pods while it is held.
//   - A hold ends with its request. A move that is no longer held is cancelled before a pod starts.
//   - A folder changes by one rename, after its new content is synced and verified.
//   - A transfer that can leave something behind has a work folder, until settle has cleaned up.
//   - A volume's folder is removed only if the API says that the volume is on another node.
//
// Any goroutine may use a Service. It starts no goroutine.
package transfer
