// Package table keeps the series of many subjects within a fixed bound of memory. It does not access the cluster or the clock.
//
// A round is Begin, then Add for each node's part of each subject, then End. The sums of a round are in the records,
// so the bound covers them too.
//
// Invariants:
//   - The records take at most MaxBytes, in memory and encoded.
//   - A sum that misses more than a twentieth of its parts is a gap.
//   - When the table is full, it evicts dead pods first, then other dead subjects, then living pods, and then subjects of
//     the largest namespace. A subject is dead if the last round did not include it. Nodes may fill a third of the table
//     before they compete with the namespaces.
//
// Any goroutine may use a Table. Only one goroutine makes rounds. No lock is held during I/O.
package table
