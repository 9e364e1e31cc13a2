// Package failpoint kills the process at a named place, like kill -9 at the worst moment. Tests use it to show that the
// next process recovers.
//
// Invariants:
//
//   - Without the build tag failpoints, Here is empty and the compiler leaves it out: a release has neither the code
//     nor the switch.
//   - With the tag, the process dies at the point given in the environment variable HOLT_FAILPOINT, and nowhere else.
//
// Here may be called from any goroutine.
package failpoint
