// Package memory returns memory to the machine while a process is idle. After a burst of work Go's runtime keeps up to
// twice the live heap, and returns the rest slowly. On a node the pods can use that memory. Under load the
// small heap of a proxy or a server may grow further, so that fewer requests meet a collection.
//
// A Trimmer belongs to the goroutine that runs it.
package memory
