// Package restic runs the restic program against a repository that an http.Handler serves with restic's REST protocol. So
// restic never gets the credentials of a bucket, and the handler decides what it may read and change.
//
//	restic -> Unix socket in a private directory -> Handler
//
// Invariants:
//
//   - restic dies with the process that has started it.
//   - It gets none of that process's environment, and its password is not on its command line.
//   - It is killed if it makes no progress for five minutes, unless it is waiting for the handler, its input or its output.
//   - It yields the CPU to that process, and is the first to be killed when memory runs out.
//
// Any goroutine may use a Runner. Running restic needs Linux.
package restic
