// Package check finds the problems that Holt would have on a machine, before or after the install, and suggests a fix for each.
//
// # Invariants
//
//   - It sends no packet and runs no program. Its only write is to an unnamed temporary file, to measure the disk.
//   - A failure stops a server or an agent. Everything else, and every guess, is at most a warning.
package check
