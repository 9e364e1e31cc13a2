// Package seccomp loads system call filters into the kernel. It needs no cgo.
//
// A filter belongs to one thread and cannot be removed, so the caller locks its goroutine to the thread.
package seccomp
