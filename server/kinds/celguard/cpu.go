package celguard

import (
	"context"
	"runtime"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// WithCPULimit is like context.WithTimeoutCause, but counts the CPU time of the calling goroutine. Time spent waiting does
// not count, so a busy server does not reject cheap expressions. The same goroutine must call end exactly once.
func WithCPULimit(parent context.Context, limit time.Duration, cause error) (ctx context.Context, end func()) {
	runtime.LockOSThread()
	ctx, cancel := context.WithCancelCause(parent)
	used := threadClock()
	deadline := used() + limit
	watch := time.AfterFunc(limit, func() {
		defer cancel(cause)
		for ctx.Err() == nil && used() < deadline {
			sleep.For(ctx, limit/20)
		}
	})
	return ctx, func() {
		watch.Stop()
		cancel(nil)
		runtime.UnlockOSThread()
	}
}
