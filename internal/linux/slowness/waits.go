package slowness

import (
	"fmt"
	"sync"
	"time"
)

const (
	// Window is the period that a Summary covers.
	Window  = time.Minute
	buckets = 6
	// outlier caps what one wait adds to a mean, so that a machine that was suspended does not appear slow.
	outlier = 500 * time.Millisecond
)

// Summary describes the waits of the last Window.
type Summary struct {
	Count int
	// Mean counts each wait as at most half a second.
	Mean, Max time.Duration
}

func (s Summary) String() string {
	return fmt.Sprintf("%s on average and up to %s", s.Mean.Round(time.Millisecond), s.Max.Round(time.Millisecond))
}

// Waits collects durations in constant memory. The zero value is ready for use.
type Waits struct {
	mu      sync.Mutex
	buckets [buckets]bucket // guarded by mu, like newest
	newest  int
}

type bucket struct {
	began    time.Time
	count    int
	sum, max time.Duration
}

// Note adds a wait that has just ended.
func (w *Waits) Note(wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.buckets[w.newest].began) >= Window/buckets {
		w.newest = (w.newest + 1) % buckets
		w.buckets[w.newest] = bucket{began: time.Now()}
	}
	b := &w.buckets[w.newest]
	b.count++
	b.sum += min(wait, outlier)
	b.max = max(b.max, wait)
}

// Summary summarizes the recent waits.
func (w *Waits) Summary() (s Summary) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var sum time.Duration
	for _, b := range w.buckets {
		if time.Since(b.began) <= Window {
			s.Count += b.count
			sum += b.sum
			s.Max = max(s.Max, b.max)
		}
	}
	s.Mean = sum / time.Duration(max(1, s.Count))
	return s
}
