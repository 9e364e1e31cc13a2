// Package confine takes from a running process all that a proxy does not need: files, root, and most system calls.
//
// The process keeps its open descriptors, and may connect by TCP. Every step holds for all threads, cannot be undone, and
// changes nothing outside the process. The package needs no cgo.
package confine
