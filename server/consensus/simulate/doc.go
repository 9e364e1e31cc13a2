// Package simulate runs clusters of real servers in virtual time: hashicorp/raft, consensus.Server with its transport, and
// fsm.Store are those of a release; the network, the disks and the clock are not.
//
//	schedule (from a seed) -> faults -> network, disks, processes
//	clients, readers, watchers -> consensus.Server of each server -> history
//	disks, stores -> history -> a model of the store that shares no code with it
//
// One Run is a cluster of 3 or 5 servers for some simulated minutes inside a testing/synctest bubble. Its schedule of
// faults is made from the seed and printed; which goroutine runs first, and the library's random timeouts, are not from
// the seed, so a seed that fails once may pass the next time: run it several times.
//
// These invariants are checked after every step:
//
//   - A term has one leader. An entry of one index and term is the same on all disks, and so is all before it.
//   - A majority has written each committed entry.
//   - A server applies the committed entry of each index, and its digest is then the model's.
//   - A client gets the model's result. A refused op is in no log. No op is applied twice.
//   - A linearizable read shows everything that any client knew when it began.
//   - A watch sees each event of its resource once and in order, also when it goes on at another server, or it ends
//     with fsm.ErrCompacted.
//   - A leader's services start with everything acknowledged in their view.
//   - No server ends its process except because of its disk, and every stopped server starts again.
//   - A server keeps the entries behind a snapshot that it is sending.
//   - When all faults have ended, a write succeeds soon, all servers show the same soon, and each log is within its bytes.
//
// The network behaves like TCP: a stream stalls, breaks or goes half-open. Data may arrive after its sender has given up
// and sent it again on another connection, so whole requests arrive twice. Disks keep synced data. A power cut leaves a
// prefix of the unsynced data, and keeps or drops the open transaction as a whole, like bbolt. A killed process loses no
// written data.
//
// Not simulated: a process that stands still while time goes on (SIGSTOP), since goroutines cannot be stopped, and wrong
// clocks, because nothing here reads the wall clock.
//
// Concurrency: Run may be called by several goroutines, each with its own *testing.T. Inside, no mutex is held across a
// wait: virtual time stands still while a goroutine waits for a mutex.
package simulate
