package celguard

import (
	"context"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/sleep"
)

// LimitCPU calls evaluate with a context that ends once the call has used this much processor time, and reports whether
// the time was enough. Time spent waiting for a processor does not count, so a busy server refuses no cheap expression.
func LimitCPU(limit time.Duration, evaluate func(context.Context)) (enough bool) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	thread := unix.Gettid()
	end := threadTime(thread) + limit
	watch := time.AfterFunc(limit, func() {
		defer cancel()
		for ctx.Err() == nil && threadTime(thread) < end {
			sleep.For(ctx, limit/20)
		}
	})
	defer watch.Stop()
	evaluate(ctx)
	return ctx.Err() == nil
}

// threadTime reads the clock of pthread_getcpuclockid(3).
func threadTime(thread int) time.Duration {
	const scheduledPerThread = 6
	var t unix.Timespec
	_ = unix.ClockGettime(int32(^thread<<3|scheduledPerThread), &t) // fails only for a thread that has ended
	return time.Duration(t.Nano())
}
