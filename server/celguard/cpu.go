package celguard

import (
	"context"
	"runtime"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// LimitCPU calls evaluate with a context that ends once the call has used this much processor time, and reports whether
// the time was enough. Time spent waiting for a processor does not count, so a busy server refuses no cheap expression.
func LimitCPU(limit time.Duration, evaluate func(context.Context)) (enough bool) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	used := threadClock()
	end := used() + limit
	watch := time.AfterFunc(limit, func() {
		defer cancel()
		for ctx.Err() == nil && used() < end {
			sleep.For(ctx, limit/20)
		}
	})
	defer watch.Stop()
	evaluate(ctx)
	return ctx.Err() == nil
}
