package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

// debounceDelay is how long onChange waits after an update, so that a burst of changes causes only a few updates.
const debounceDelay = 5 * time.Millisecond

// tasks owns the goroutines of an agent, and the parts that must be closed after them. Only run calls its methods.
type tasks struct {
	// ctx is the context of all tasks. After a stop request, it ends as soon as the function passed to beforeStop has
	// returned.
	ctx         context.Context
	cancel      context.CancelFunc
	stopRequest <-chan struct{}
	delayStop   func() bool // keeps the stop request from cancelling ctx; false if it is too late

	group   sync.WaitGroup
	failed  chan error // holds the first failure
	closers []func()
}

// newTasks returns an empty set of tasks. The end of parent counts as the request to stop.
func newTasks(parent context.Context) *tasks {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	return &tasks{ctx: ctx, cancel: cancel, stopRequest: parent.Done(), delayStop: context.AfterFunc(parent, cancel),
		failed: make(chan error, 1)}
}

// start runs a task that cannot fail.
func (t *tasks) start(task func(context.Context)) { t.group.Go(func() { task(t.ctx) }) }

// startVital runs a task whose failure stops the agent. The agent's error begins with the name. The error is dropped if the
// agent is already stopping, or if another failure is waiting in t.failed.
func (t *tasks) startVital(name string, task func(context.Context) error) {
	t.start(func(ctx context.Context) {
		if err := task(ctx); err != nil && ctx.Err() == nil {
			select {
			case t.failed <- fmt.Errorf("%s: %w", name, err):
			default:
			}
		}
	})
}

// beforeStop arranges for prepare to run after the stop request, while all tasks are still running. If the request came
// before this call, the tasks have already been canceled and prepare does not run.
func (t *tasks) beforeStop(prepare func(context.Context)) {
	if !t.delayStop() {
		return
	}
	t.start(func(ctx context.Context) {
		defer t.cancel()
		if client.AwaitAll(ctx, t.stopRequest) {
			prepare(ctx)
		}
	})
}

// afterStop registers f to be called by close, once all tasks have returned. The functions run in reverse order.
func (t *tasks) afterStop(f func()) { t.closers = append(t.closers, f) }

// wait returns the first failure of a vital task, or nil when the tasks are canceled.
func (t *tasks) wait() error {
	select {
	case <-t.ctx.Done():
		return nil
	case err := <-t.failed:
		return err
	}
}

// close cancels the tasks, waits for them, and calls the functions of afterStop.
func (t *tasks) close() {
	t.delayStop() // releases the parent
	t.cancel()
	t.group.Wait()
	for _, f := range slices.Backward(t.closers) {
		f()
	}
}

// signal wakes one goroutine; several signals before it wakes count as one.
type signal chan struct{}

func newSignal() signal { return make(chan struct{}, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// raise returns a function that raises all the signals.
func raise(signals ...signal) func() {
	return func() {
		for _, s := range signals {
			s.raise()
		}
	}
}

// onChange calls update after changes until ctx ends, at once for the first of a burst.
// It also calls update every interval, unless that is zero.
func onChange(ctx context.Context, changes signal, interval time.Duration, update func()) {
	var tick <-chan time.Time
	if interval > 0 {
		t := time.NewTicker(interval)
		defer t.Stop()
		tick = t.C
	}
	for {
		select {
		case <-changes:
		case <-tick:
		case <-ctx.Done():
			return
		}
		update()
		sleep.For(ctx, debounceDelay)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
