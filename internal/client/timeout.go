package client

import (
	"sync"
	"time"
)

const (
	// minTimeout is where the timeouts of a Client start, so that a client on fast machines leaves a dead server quickly.
	minTimeout = time.Second
	// halfLife is the time after which a raised timeout is halved again.
	halfLife = 30 * time.Second
	// headroom is the ratio of a timeout to the slowest recent wait.
	headroom = 4
)

// adaptiveTimeout grows when waits are slow or expire, and shrinks back with time. Any goroutine may use it.
type adaptiveTimeout struct {
	least, limit time.Duration

	mu     sync.Mutex
	raised time.Duration // guarded by mu, like at
	at     time.Time
}

func (t *adaptiveTimeout) get() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current()
}

func (t *adaptiveTimeout) current() time.Duration {
	return max(t.least, t.raised>>(time.Since(t.at)/halfLife))
}

// succeeded records a wait that finished in time.
func (t *adaptiveTimeout) succeeded(took time.Duration) { t.raise(headroom * took) }

// expired doubles the timeout after a wait has run out. Waits that expire together double it only once.
func (t *adaptiveTimeout) expired(used time.Duration) { t.raise(2 * used) }

func (t *adaptiveTimeout) raise(to time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if to >= t.current() {
		t.raised = min(to, t.limit)
		t.at = time.Now()
	}
}
