package agent

import (
	"context"
	"time"
)

// signal wakes one goroutine; signals that come before it wakes are one.
type signal chan struct{}

func newSignal() signal { return make(chan struct{}, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// changed wakes the loops that depend on a cache.
func (a *agent) changed(what string) {
	switch what {
	case changedPods:
		a.wanted.raise()
		a.mirrors.raise()
	case changedNodes:
		a.nodes.raise()
		a.own.raise()
		a.mirrors.raise()
		a.subnet.raise()
	case changedVolumes:
		a.folders.raise()
	}
}

// onChange calls update after each burst of changes until ctx ends. It also calls update every interval, unless that is zero.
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
			wait(ctx, settle)
		case <-tick:
		case <-ctx.Done():
			return
		}
		update()
	}
}

func wait(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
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
