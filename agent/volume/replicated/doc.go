// Package replicated keeps the two copies of a replicated volume equal. The kernel's DRBD carries the writes, and the volume's
// record (package copies) is the arbiter. DESIGN.md has the rules, and what they rest on.
//
//	rules.go   decides, from a record and the kernel's status; it is pure
//	volume.go  repeats: read the record, read the kernel, decide, act
//	answer.go  answers the kernel's questions
//
// Invariants:
//
//   - Each acknowledged write is on every copy that can be promoted.
//   - No decision depends on a clock. Time only paces repetitions.
//   - A record is read before the kernel, and is written only under the precondition of that revision.
//
// Any goroutine may call any method.
package replicated
