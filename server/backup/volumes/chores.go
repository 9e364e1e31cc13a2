package volumes

import (
	"context"
	"errors"
	"time"

	"github.com/holt-project/holt/internal/backoff"
)

var choreRetries = backoff.Policy{First: 10 * time.Second, Max: time.Hour}

// task completes the words "the repository could not be".
type task string

const (
	updatingKeys task = "given the new key"
	verifying    task = "verified"
	pruning      task = "pruned"
)

var tasks = []task{verifying, pruning, updatingKeys}

// chore is one task for one repository.
type chore struct {
	task       task
	repository string
}

// doChore calls do with the repository's name while it has the given turns, and remembers a failure. It does nothing if the
// chore has failed recently, or if one of the turns is taken.
func (t *term) doChore(ctx context.Context, c chore, turns []string, do func(ctx context.Context, repository string) error) {
	last, _ := t.lastFailure(c)
	if time.Now().Before(last.retry) {
		return
	}
	err := t.turns.whenIdle(ctx, turns, func(ctx context.Context) error { return do(ctx, c.repository) })
	if ctx.Err() != nil || errors.Is(err, errYielded) {
		return
	}
	if err == nil {
		t.clearFailure(c)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Log.Warn("a repository of volume backups could not be "+string(c.task)+"; will retry", "repository", c.repository, "error", err)
	delays := choreRetries
	delays.Max = max(delays.First, min(delays.Max, t.Interval))
	t.repositoryFailures[c] = last.next(err, delays)
}

func (t *term) clearFailure(c chore) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.repositoryFailures, c)
}

func (t *term) lastFailure(c chore) (failure, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, failed := t.repositoryFailures[c]
	return last, failed
}
