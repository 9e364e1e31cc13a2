// Package thread runs code that changes the state of an OS thread: its namespaces, working directory, credentials,
// capabilities or seccomp filter.
//
// Go gets rid of such a thread when the goroutine that is locked to it returns. The exception is the main thread, which Go
// parks forever instead (see mexit in the runtime). A parked thread keeps its namespaces alive, with every mount in them.
// /proc/self also describes the main thread, so the whole process would read the wrong mount table.
//
// Importing this package therefore locks the main goroutine to the main thread, so that no other goroutine can run there.
// This also covers libraries that lock threads themselves, as libcontainer does for every container.
//
// Invariants:
//   - No function that is passed to this package runs on the main thread.
//   - Goroutines that such a function starts run on other threads, and do not see its changes.
//
// The kernel sends a child its parent-death signal (Pdeathsig) when the thread that started it exits. Run and New take any
// idle thread and later terminate it. So start such a child from the main goroutine, from a Thread that outlives it, or
// from a goroutine that stays locked to its thread until the child has exited.
package thread
