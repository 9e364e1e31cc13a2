package pods

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
)

// shimDeadline remembers the last deadline that a pod's shim has confirmed. A shim that the kernel's timer has killed
// leaves no trace, so the deadline is the only way to tell a fenced pod from a crashed shim. A file keeps it for the next
// agent.
type shimDeadline struct {
	file    string
	log     *slog.Logger
	changed chan struct{} // holds one wake-up
	until   atomic.Int64  // a time since the boot; zero is no deadline
}

// loadShimDeadline reads what an earlier agent has left in the shim's directory. If the file cannot be read, there is no
// deadline, and a fenced pod is reported as if its shim had crashed.
func loadShimDeadline(dir string, log *slog.Logger) *shimDeadline {
	d := &shimDeadline{file: filepath.Join(dir, "deadline.json"), log: log, changed: make(chan struct{}, 1)}
	var until int64
	if err := record.Read(d.file, &until); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("failed to read the pod's last deadline", "error", err)
	}
	d.until.Store(until)
	return d
}

func (d *shimDeadline) set(until time.Duration) {
	if d.until.Swap(int64(until)) == int64(until) {
		return
	}
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// persist writes the file after each change until ctx ends. It has its own goroutine, so a slow disk delays no renewal. A
// failed write is not retried until the next change, and only the first of a series is logged.
func (d *shimDeadline) persist(ctx context.Context) {
	failing := false
	for ctx.Err() == nil || len(d.changed) > 0 {
		select {
		case <-d.changed:
			err := record.Write(d.file, d.until.Load())
			if err != nil && !failing && !errors.Is(err, fs.ErrNotExist) { // the directory is removed along with the pod
				d.log.Warn("failed to save the pod's deadline", "error", err)
			}
			failing = err != nil
		case <-ctx.Done():
		}
	}
}

// fencedFor returns how long ago the shim began to fence the pod. It is negative before that, and without a deadline.
func (d *shimDeadline) fencedFor() time.Duration {
	until := time.Duration(d.until.Load())
	if until == 0 {
		return -forever
	}
	return uptime() - (until - protocol.EndEarly)
}

// uptime returns the time since boot, which is the clock that deadlines use.
func uptime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // fails only for an unknown clock
	return time.Duration(now.Nano())
}

// fencing reports whether the shim was killing its containers at any time since began. That lasts for protocol.EndEarly.
func (d *shimDeadline) fencing(began time.Time) bool {
	since := d.fencedFor()
	return since >= 0 && since-time.Since(began) < protocol.EndEarly
}
