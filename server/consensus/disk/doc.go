// Package disk stores raft's log, votes and snapshots.
//
//	raft -> Sealed (encryption) -> Guard (write deadline) -> Storage (files; simulated in a test)
//
// Invariants:
//
//   - If a write fails or hangs, the process exits. The content of the disk is unknown afterwards, and a leader that
//     cannot write must not stay leader.
//   - Data that cannot be read back is ErrDamaged and is never skipped. The leader adds a checksum to each command
//     (Entry), because bbolt does not checksum data. checkPages reads the whole log file before bbolt opens it.
//     Snapshots have a checksum over their metadata.
//   - Shrink replaces the log's file with a complete, synced copy. A crash or a failure at any moment loses no write.
//   - While a Reserve is kept, the log can be written on a full disk until the reserve is used up. Snapshots and Shrink
//     wait for free space.
//   - With Sealed, no object is on the disk in plain text. Each entry and snapshot is bound to its index, term and
//     cluster, so it cannot be changed or moved. Only terms, votes, and the members' names and addresses are readable.
//   - Each entry and snapshot records the ID of its key. After a rotation, Reseal rewrites older data in small
//     batches between raft's writes. A crash at any moment leaves all data readable with the ring's keys.
//
// To seal data is to encrypt and authenticate it.
//
// Concurrency: the stores are used as raft uses them. Any goroutine may call Entry and Check.
package disk
