package controllers

import (
	"sync"

	"github.com/holt-project/holt/fsm"
)

// SlowWriter is a Writer whose changes may wait for webhooks. Run writes such plans in the background, so that they do
// not hold up other keys.
type SlowWriter interface {
	Writer
	// MayWait reports whether one of the changes may call a webhook.
	MayWait(changes []Change) bool
}

// writeResult is the result of writing one key's plan.
type writeResult struct {
	key fsm.Key
	err error
	// progressed is true if at least one change succeeded.
	progressed bool
}

// background tracks the plans that are being written outside the loop's goroutine. A key has at most one such plan and is
// not planned again until it has finished, so each plan still sees all the writes of the previous one.
type background struct {
	// busy holds the keys that are being written, and dirtyAgain holds those of them that have become dirty in the
	// meantime. Only the loop's goroutine uses these two fields.
	busy       map[fsm.Key]bool
	dirtyAgain dirtyKeys
	// finished receives a signal after each new result.
	finished chan struct{}
	wg       sync.WaitGroup

	mu      sync.Mutex
	results []writeResult // guarded by mu
}

func newBackground() *background {
	return &background{busy: map[fsm.Key]bool{}, dirtyAgain: dirtyKeys{}, finished: make(chan struct{}, 1)}
}

func (b *background) start(k fsm.Key, write func() writeResult) {
	b.busy[k] = true
	b.wg.Go(func() {
		result := write()
		b.mu.Lock()
		defer b.mu.Unlock()
		b.results = append(b.results, result)
		select {
		case b.finished <- struct{}{}:
		default:
		}
	})
}

// postpone takes the busy keys out of dirty. collect puts them back.
func (b *background) postpone(dirty dirtyKeys) {
	for k, since := range dirty {
		if b.busy[k] {
			b.dirtyAgain.add(k, since)
			delete(dirty, k)
		}
	}
}

// collect returns the results of the finished plans, and allows their keys to be planned again.
func (b *background) collect(dirty dirtyKeys) []writeResult {
	b.mu.Lock()
	defer b.mu.Unlock()
	results := b.results
	b.results = nil
	for _, r := range results {
		if since, ok := b.dirtyAgain[r.key]; ok {
			dirty[r.key] = since
		}
		delete(b.dirtyAgain, r.key)
		delete(b.busy, r.key)
	}
	return results
}
