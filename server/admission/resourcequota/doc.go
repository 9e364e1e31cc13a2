// Package resourcequota is the admission step that enforces ResourceQuotas exactly. Concurrent writes never exceed a
// quota, on any number of servers.
//
// All writes pass the leader, which keeps the usage of each quota. The usage has two parts: the stored objects, and the
// reservations of admitted writes whose outcome is not known yet.
//
//	event of the store -> usage.used            (and the object's reservation is released)
//	admitted           -> usage.reserved        (used + reserved + requested <= hard, under one lock)
//	Decide             -> reservation released  (unless the outcome is unknown)
//
// Invariants:
//
//   - Counting starts when the store shows everything that earlier leaders committed (Log.Settle).
//   - A reservation is released when the event of its object arrives, so each object is counted exactly once.
//   - A reservation of unknown outcome counts until its object is stored, a new term begins, or a later entry is
//     committed.
//   - The log rejects a write outside the term that admitted it, because another leader may have admitted more.
//   - The quota's status may lag, so it has no part in the decision.
//   - Resources that a write frees are available once the store shows the write.
//   - Volume snapshots are read from the store when a claim is admitted. Their controller checks the quota itself, so a
//     snapshot and a claim of the same moment can exceed it together.
//
// Step is safe for concurrent use. No lock is held during a proposal.
package resourcequota
