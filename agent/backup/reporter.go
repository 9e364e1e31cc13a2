package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// reportInterval is how often a job's progress is sent to the leader.
const reportInterval = 250 * time.Millisecond

// failf returns an error that tells the leader how to react.
func failf(cause volumebackup.Cause, format string, args ...any) error {
	return &volumebackup.Failure{Cause: cause, Message: fmt.Sprintf(format, args...)}
}

// reporter sends the updates of a job. Its methods never wait for the leader, because they are also called while pods are paused.
type reporter struct {
	w       http.ResponseWriter
	stop    chan struct{}
	stopped sync.WaitGroup
	// captured holds a signal that is sent ahead of the next progress.
	captured chan struct{}

	mu       sync.Mutex
	progress volumebackup.Progress // guarded by mu
}

func startReporter(w http.ResponseWriter) *reporter {
	w.Header().Set("Content-Type", "application/json")
	r := &reporter{w: w, stop: make(chan struct{}), captured: make(chan struct{}, 1)}
	r.stopped.Go(r.run)
	return r
}

func (r *reporter) run() {
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	var sent volumebackup.Progress
	for {
		select {
		case <-r.stop:
			return
		case <-r.captured:
			r.send(volumebackup.Update{Captured: true})
		case <-ticker.C:
			r.mu.Lock()
			progress := r.progress
			r.mu.Unlock()
			if progress != sent {
				r.send(volumebackup.Update{Progress: progress})
				sent = progress
			}
		}
	}
}

// send ignores errors, because a broken connection cancels the job.
func (r *reporter) send(update volumebackup.Update) {
	_ = json.NewEncoder(r.w).Encode(update)
	_ = http.NewResponseController(r.w).Flush()
}

// step begins a step, and returns the function that reports its progress.
func (r *reporter) step(name string, total int64) func(done int64) {
	report := func(done int64) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.progress = volumebackup.Progress{Step: name, Done: done, Total: total}
	}
	report(0)
	return report
}

// markCaptured reports the instant of the backup. It may be called once.
func (r *reporter) markCaptured() { r.captured <- struct{}{} }

func (r *reporter) finish(result volumebackup.Result, err error) {
	close(r.stop)
	r.stopped.Wait()
	if len(r.captured) > 0 {
		r.send(volumebackup.Update{Captured: true})
	}
	if err == nil {
		r.send(volumebackup.Update{Result: &result})
		return
	}
	failure := &volumebackup.Failure{Message: err.Error(), OutputIsSeparate: true}
	if known, ok := errors.AsType[*volumebackup.Failure](err); ok {
		failure.Cause = known.Cause
		failure.Output = known.Output
	}
	r.send(volumebackup.Update{Failure: failure})
}
