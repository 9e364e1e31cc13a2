package controllers

import (
	"sync"

	"github.com/holt-project/holt/fsm"
)

// SlowWriter is a Writer whose changes may wait for webhooks. Run writes such plans in the background, so other keys go on.
type SlowWriter interface {
	Writer
	// MayWait reports whether one of the changes may call a webhook.
	MayWait(changes []Change) bool
}

// written is the result of one key's plan.
type written struct {
	key fsm.Key
	err error
	// progressed says that at least one change succeeded.
	progressed bool
}

// background tracks the plans that are written beside the loop. A key has at most one such plan, and is not planned
// again before that plan has ended. So a key's next plan still sees all writes of its last plan.
type background struct {
	// busy has the keys being written, and again those that have become dirty since. Only the loop's goroutine uses them.
	busy  map[fsm.Key]bool
	again dirtyKeys
	// ended gets a signal after each new result.
	ended chan struct{}
	wg    sync.WaitGroup

	mu      sync.Mutex
	results []written // guarded by mu
}

func newBackground() *background {
	return &background{busy: map[fsm.Key]bool{}, again: dirtyKeys{}, ended: make(chan struct{}, 1)}
}

func (b *background) start(k fsm.Key, write func() written) {
	b.busy[k] = true
	b.wg.Go(func() {
		result := write()
		b.mu.Lock()
		defer b.mu.Unlock()
		b.results = append(b.results, result)
		select {
		case b.ended <- struct{}{}:
		default:
		}
	})
}

// postpone takes the busy keys out of dirty. collect puts them back.
func (b *background) postpone(dirty dirtyKeys) {
	for k, since := range dirty {
		if b.busy[k] {
			b.again.add(k, since)
			delete(dirty, k)
		}
	}
}

// collect returns the results of the plans that have ended, and frees their keys.
func (b *background) collect(dirty dirtyKeys) []written {
	b.mu.Lock()
	defer b.mu.Unlock()
	results := b.results
	b.results = nil
	for _, r := range results {
		if since, ok := b.again[r.key]; ok {
			dirty[r.key] = since
		}
		delete(b.again, r.key)
		delete(b.busy, r.key)
	}
	return results
}
