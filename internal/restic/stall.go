package restic

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	defaultStallTimeout = 5 * time.Minute
	// checksPerTimeout is how often restic is looked at during one timeout.
	checksPerTimeout = 20
	// minRead is the number of bytes that restic must read to count as working. Even an idle Go program reads a few.
	minRead = 256 << 10
)

// watchdog kills a restic that neither works nor waits for somebody else. Its requests, its input and its output have limits of
// their own, so waiting for those is no stall.
type watchdog struct {
	// pid is zero until restic has started.
	pid   atomic.Int64
	stdin io.Reader
	// pending counts the requests and the writes that restic is waiting for.
	pending atomic.Int64
	// steps counts every other sign of progress.
	steps atomic.Int64
}

func (w *watchdog) watchRequests(repository http.Handler) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		w.pending.Add(1)
		defer w.pending.Add(-1)
		repository.ServeHTTP(out, r)
		if !isLockRequest(r) { // restic renews its lock even when it is stuck
			w.steps.Add(1)
		}
	})
}

func isLockRequest(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/locks/") }

// watchedWriter takes restic's output.
type watchedWriter struct {
	to       io.Writer
	watchdog *watchdog
}

func (w watchedWriter) Write(p []byte) (int, error) {
	w.watchdog.pending.Add(1)
	defer w.watchdog.pending.Add(-1)
	w.watchdog.steps.Add(1)
	return w.to.Write(p)
}

func (w *watchdog) isWaiting() bool {
	if w.pending.Load() > 0 {
		return true
	}
	if pipe, ok := w.stdin.(*os.File); ok {
		return isEmptyPipe(pipe)
	}
	return w.stdin != nil
}

// wait returns an error once restic has stalled, or nil when ctx ends. It goes by the bytes that the process has read too, because
// restic reports nothing while it verifies restored files, which can take hours.
func (w *watchdog) wait(ctx context.Context, timeout time.Duration) error {
	timeout = cmp.Or(timeout, defaultStallTimeout)
	var lastSteps, lastRead int64
	// Counting the checks keeps a machine that was suspended from taking that time for a stall.
	for idleChecks := 0; idleChecks < checksPerTimeout; idleChecks++ {
		if !sleep.For(ctx, timeout/checksPerTimeout) {
			return nil
		}
		steps := w.steps.Load()
		read, isKnown := bytesReadBy(w.pid.Load())
		if !isKnown || steps != lastSteps || read-lastRead >= minRead || w.isWaiting() {
			lastSteps = steps
			lastRead = read
			idleChecks = -1
		}
	}
	return fmt.Errorf("restic was killed, because it made no progress for %s; check the disks and the memory of its machine", timeout)
}
