// Package observer fills an observed.Record, from which package diagnosis learns the symptoms of apps.
//
//	the store's events -> lost pods, edits, Warning Events
//	the collector      -> failed requests and connections, memory, volumes
//
// Invariants:
//
//   - Each server observes by itself, so a new leader knows as much as the old one. Nothing is written to Raft or the disk.
//   - The observer never makes Apply wait. If it falls behind, it skips events, which only leaves symptoms or edits out.
//
// Run is called once, after the state has caught up, because events carry no time of their own.
package observer
