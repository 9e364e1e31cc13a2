// Package check tells what a machine does to Holt, before and after the install, with a remedy for each problem.
//
// # Invariants
//
//   - It sends no packet and runs no program. Its only write is to a file without a name, which measures the disk.
//   - A failure stops a server or an agent. Everything else, and every guess, is at most a warning.
package check
