// Package confine strips a running process of everything that a proxy does not need: access to files, root privileges and
// most system calls.
//
// The process keeps its open descriptors, and may connect by TCP. Every step applies to all threads, cannot be undone, and
// changes nothing outside the process. The package needs no cgo.
package confine
