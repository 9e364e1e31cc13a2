// Package series keeps a day of the metrics of nodes, apps, Services and sites, and an hour of those of pods.
//
//	agents /stats/sample -> round -> table -> Path, for users
//	                                      <-> the file, at a stop and a start
//	                                      <-> CopyPath, between servers
//
// Invariants:
//   - Each server samples by itself. Nothing is written to Raft, and nothing to the disk before the server stops.
//   - Rates come from monotonic clocks. The server's wall clock only positions them on the time axis.
//   - A series begins only for an object that exists in the store. A node reports only for its own pods.
//   - A forbidden subject and an unknown subject get the same answer.
//
// Run is called once. The handlers may be called concurrently, also before Run. See DESIGN.md for the reasoning.
package series
