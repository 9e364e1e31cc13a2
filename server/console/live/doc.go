// Package live streams the summaries of a cluster to open consoles.
//
//	store's events ---------> sources -> board -> viewers
//	agents, servers, pods -> polls --^
//
// A source computes the items that events have made dirty, encodes them, and publishes those that differ. The board has all
// items, and a list of changes. Each viewer reads that list at its own speed, and joins the bytes that its user may see.
//
// # Invariants
//
//   - Without a viewer the hub has no goroutine and no item.
//   - Only polls use the network. Sources read their last results, and need no leader.
//   - An item has a variant for each tier of rights, with the collections that its computation has read. A viewer gets the
//     first variant whose collections its user may all list. So the work does not grow with the users.
//   - A viewer learns of a removal only if it has received the item. After a change of its rights it gets a reset.
//   - A stream ends when its service account is deleted, or when package fairness evicts it.
//   - The sources are independent, so a pod may arrive before its app. A costly source delays no other source.
//
// Rejected: an examination with the rights of each viewer. It is exact for every role, but its cost grows with the viewers.
//
// Each source, poll and viewer has one goroutine. Items are immutable.
package live
