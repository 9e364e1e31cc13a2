// Package mounts deals with mounts whose file system may hang, such as an NFS mount without its server.
//
// A system call on such a file system cannot be canceled. At and DetachAll do not enter the file system, and the other functions
// leave the call behind in a goroutine. The kernel ends such a call when the process exits.
package mounts
