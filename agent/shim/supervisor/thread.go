//go:build linux && cgo

package supervisor

import (
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
)

// timerSlack is the kernel's default, in nanoseconds. A thread may have inherited more: see package sysmon.
const timerSlack = 50_000

// newThread returns a dedicated OS thread. Containers get SIGKILL when the thread that forked them exits, so they cannot be
// forked from an ordinary goroutine: the Go runtime terminates a thread whenever a goroutine that is locked to it returns,
// and libcontainer has such goroutines.
func newThread() *thread.Thread {
	t := thread.New()
	t.Do(func() {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, timerSlack, 0, 0, 0) // for the containers; it cannot fail
	})
	return t
}
