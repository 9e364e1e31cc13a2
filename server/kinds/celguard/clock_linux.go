package celguard

import (
	"time"

	"golang.org/x/sys/unix"
)

// threadClock returns a function that reads the CPU time of the calling thread; see pthread_getcpuclockid(3). Any thread
// may call that function.
func threadClock() func() time.Duration {
	const scheduledPerThread = 6
	id := int32(^unix.Gettid()<<3 | scheduledPerThread)
	return func() time.Duration {
		var t unix.Timespec
		_ = unix.ClockGettime(id, &t) // fails only if the thread has exited
		return time.Duration(t.Nano())
	}
}
