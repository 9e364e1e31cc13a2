// Package client lets an agent start shims, find them again, and send them requests. It needs neither cgo nor libcontainer.
//
//	Start   -> the pod's shim: a running shim, a spare, or a new process
//	Attach  -> the shim that already serves a directory, or ErrGone
//	ErrGone -> Recorded returns the containers' last statuses, and Cleanup removes the leftovers
//
// Invariants:
//   - A spare shim exits with this process. A shim that serves a pod outlives it.
//   - A Shim holds no connection and no goroutine between calls, so it need not be closed. A Pause holds both until Resume.
//   - An agent may die at any point of a call, and the next agent may repeat the call.
//   - For one directory, Start, Shutdown and Cleanup must not overlap. All other calls may be concurrent.
package client
