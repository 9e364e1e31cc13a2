//go:build !linux

package celguard

import "time"

// threadClock counts the elapsed time, which is an upper bound of the thread's processor time.
func threadClock() func() time.Duration {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}
