// Package crilog copies a container's output to its log file in the CRI format:
//
//	<RFC3339Nano> stdout|stderr F|P <text>
//
// Invariants:
//   - Each line takes one write, so a reader never sees two streams mixed in one line.
//   - A line longer than MaxLine is cut into parts tagged P, and a last part tagged F. This bounds the shim's memory.
//   - The log must be a regular file with one hard link, and is opened without following links. So a container that can write
//     into the directory cannot make root write elsewhere.
//   - A failed write loses text and never blocks the container. The stream is still read, and Close returns the error.
//
// A Log is used by any number of Copy calls at the same time. Close it after
// they have returned.
package crilog
