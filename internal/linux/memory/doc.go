// Package memory returns memory to the machine while a process is idle. After a burst of work, Go's runtime keeps up to
// twice the live heap and returns the rest slowly, although pods on the same node could use that memory. Under load, the
// package also lets the small heap of a proxy or a server grow further, so that garbage collection delays fewer requests.
//
// A Trimmer belongs to the goroutine that runs it.
package memory
