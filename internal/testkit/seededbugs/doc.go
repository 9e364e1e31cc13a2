// Package seededbugs switches on deliberate bugs, to show that the tests of the replicated state find them.
//
// Invariants:
//
//   - Without the build tag seededbugs, On is the constant false, and the compiler leaves the mistake out: a release
//     has neither the code nor the switch.
//   - With the tag, at most one bug is on, chosen by Enable before anything else runs.
//
// Each site calls On with one value of All, and makes a plausible mistake in one or two lines.
// server/consensus/simulate must find every bug.
package seededbugs
