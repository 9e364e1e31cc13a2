// Package simulate runs clusters of real servers in virtual time. hashicorp/raft, consensus.Server with its transport, and
// fsm.Store are the production code. The network, the disks and the clock are simulated.
//
//	schedule (from a seed) -> faults -> network, disks, processes
//	clients, readers, watchers -> consensus.Server of each server -> history
//	disks, stores -> history -> a model of the store that shares no code with it
//
// One Run is a cluster of 3 or 5 servers for some simulated minutes inside a testing/synctest bubble. Its schedule of
// faults is derived from the seed, and printed. The seed does not control goroutine scheduling or the library's random
// timeouts, so a seed that fails once may pass the next time. Run it several times.
//
// These invariants are checked after every step:
//
//   - A term has one leader. An entry with a given index and term is the same on all disks, and so are all earlier ones.
//   - A majority has written each committed entry.
//   - A server applies the committed entry of each index, and its digest is then the model's.
//   - A client gets the model's result. A rejected op is in no log. No op is applied twice.
//   - A linearizable read shows everything that any client knew when it began.
//   - A watch sees each event of its resource once and in order, even if it resumes on another server, or it fails
//     with fsm.ErrCompacted.
//   - A leader's services start with everything acknowledged in their view.
//   - No server exits except because of its disk, and every stopped server starts again.
//   - A server keeps the entries that follow a snapshot that it is sending.
//   - When all faults have ended, a write succeeds soon, all servers soon converge, and each log is within its size limit.
//
// The network behaves like TCP: a stream stalls, breaks or goes half-open. Data may arrive after its sender has given up
// and sent it again on another connection, so whole requests arrive twice. Disks keep synced data. A power cut leaves a
// prefix of the unsynced data, and keeps or drops the open transaction as a whole, like bbolt. A killed process loses no
// written data.
//
// Not simulated: a process that is suspended while time passes (SIGSTOP), because goroutines cannot be suspended, and
// wrong clocks, because nothing here reads the wall clock.
//
// Concurrency: Run may be called by several goroutines, each with its own *testing.T. The simulator never holds a mutex
// across a wait, because virtual time stands still while a goroutine waits for a mutex.
package simulate
