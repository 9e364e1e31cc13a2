package celguard

import (
	"time"

	"golang.org/x/sys/unix"
)

// threadClock returns the calling thread's clock of pthread_getcpuclockid(3). Any thread may read it.
func threadClock() func() time.Duration {
	const scheduledPerThread = 6
	id := int32(^unix.Gettid()<<3 | scheduledPerThread)
	return func() time.Duration {
		var t unix.Timespec
		_ = unix.ClockGettime(id, &t) // fails only for a thread that has ended
		return time.Duration(t.Nano())
	}
}
