//go:build linux && cgo

package supervisor

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// timerSlack is the kernel's default, in nanoseconds. A thread may have inherited more: see package sysmon.
const timerSlack = 50_000

// thread runs functions on one dedicated OS thread. Containers get SIGKILL when the thread that forked them exits, so they
// cannot be forked from an ordinary goroutine: the Go runtime terminates a thread whenever a goroutine that is locked to it
// returns, and libcontainer has such goroutines.
type thread struct{ work chan func() }

func newThread() *thread {
	t := &thread{work: make(chan func())}
	go func() {
		runtime.LockOSThread()
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, timerSlack, 0, 0, 0) // for the containers; it cannot fail
		for do := range t.work {
			do()
		}
	}()
	return t
}

// end terminates the thread, which kills every process that it forked.
func (t *thread) end() { close(t.work) }

// do runs f on the thread and waits for it.
func (t *thread) do(f func()) {
	done := make(chan struct{})
	t.work <- func() {
		defer close(done)
		f()
	}
	<-done
}
