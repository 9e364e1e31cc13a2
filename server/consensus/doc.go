// Package consensus makes the servers of a cluster agree on one log of commands and applies it to each server's
// fsm.Store. It wraps hashicorp/raft ("the library" in the comments), a bbolt log and snapshot files. See DESIGN.md for the
// reasons behind the design, and for the bugs in the library that this package works around.
//
//	Propose -> queue -> one entry at a time -> raft (fsync on a majority) -> fsm.Store.Apply -> results
//	Linearize -> read index of the leader, confirmed by a majority -> local store applied that far
//
// Invariants:
//
//   - An acknowledged write is on the disks of a majority. ErrNotLeader, ErrOverloaded, ErrTooLarge and ErrNoQuorum
//     promise that the ops were not and will not be applied. ErrUnknownOutcome promises nothing.
//   - After Linearize the local store shows every write that was acknowledged before the call.
//   - Ops that arrive while an entry is in flight share the next entry. Each op has its own result.
//   - Servers at the same entry have the same state. A server whose digest differs from the majority's exits through
//     Config.Fatal, and its data directory cannot be opened again.
//   - If the log cannot be written or read, the process exits through Config.Fatal.
//   - While a majority lacks disk space, the leader proposes only the ops that reserveRule accepts.
//   - Every wait has a deadline: the caller's, or Timing.Request. The library's futures may never complete.
//   - The log, its cache and the messages are bounded in bytes: see Bytes. Compaction deletes only entries in a snapshot.
//   - Votes and acknowledgments come only from the disk whose ID is in the configuration: see serverID.
//   - Servers of different Raft lineages exchange no votes, entries or indexes. Each recovery starts a new lineage.
//   - Every member knows every resource in the state and in the log: see kindGate.
//   - The autopilot changes one member at a time, and keeps a live majority of the previous voters.
//   - Lead calls the leader's services after every committed entry is applied. It cancels them when leadership ends,
//     and waits for them before the next term.
//
// Servers speak two protocols over one Transport: raft's own, and the questions of ask.go. The first byte of a
// connection selects the protocol.
//
// A Server has these parts. Each part uses only the parts above it.
//
//	lifetime               owns the goroutines and bounds the waits
//	engine                 the library, its storage and its network
//	compactor              takes snapshots by bytes, compacts the log, and shrinks its file
//	leadership             tracks who the leader is; runs Lead
//	outageMeter            distinguishes an outage from an election, which decides how long clients wait
//	peers                  asks other servers
//	membership             adds and removes servers; promoter and autopilot drive it
//	reads                  Linearize, and the read index for followers
//	kindGate               keeps new kinds from members that do not know them
//	diskSpace              refills the reserve, and rejects writes when the disks are full; its loop uses handover
//	proposer               queues writes and turns them into entries
//	handover               transfers leadership
//	leaderFailureDetector  notices that the leader's process has exited
//	silenceMeter           raises the timeouts after a false alarm, in which a live leader seemed dead
//	electionMeter          counts elections, and raises the timeouts if they fail
//	timersExchange         adopts the timeouts of other servers
//	answerer               answers other servers
//	auditor                compares digests with other servers
//
// A Survivor is a stopped server from which a cluster that has lost its quorum is recovered.
//
// Concurrency: any goroutine may call any method of Server. Only one Lead may run at a time.
package consensus
