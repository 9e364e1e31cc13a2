// Package table keeps the series of many subjects within a fixed bound of memory. It knows no cluster, and reads no clock.
//
// A round is Begin, then Add for each node's part of each subject, then End. The sums of a round are in the records,
// so the bound covers them too.
//
// Invariants:
//   - The records take at most MaxBytes, in memory and encoded.
//   - A sum that misses more than a twentieth of its parts is a gap.
//   - At the bound, dead pods lose first, then other dead subjects, then living pods, then the largest namespace.
//     A subject is dead if the last round did not name it. Nodes have a third of the bound before they compete with namespaces.
//
// Any goroutine may use a Table. Only one goroutine makes rounds. No lock is held during I/O.
package table
