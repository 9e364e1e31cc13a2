package consensus

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// addressLock keeps the library from changing a follower's address while it reads that address without its own lock.
// The follower's replication goroutine reads it after each answer, and is done when it sends again. Any goroutine may
// use an addressLock, and its zero value is free.
type addressLock struct {
	changed signal

	mu      sync.Mutex
	reading bool               // guarded by mu; the replication goroutine has an answer and has not sent since
	next    raft.ServerAddress // guarded by mu; empty unless the address is being changed
}

// sending notes that the replication goroutine has called the transport.
func (l *addressLock) sending() { l.update(func() { l.reading = false }) }

// answered holds an answer back from the replication goroutine during a change, or until stop is closed.
func (l *addressLock) answered(stop <-chan struct{}) {
	l.await(stop, func() bool {
		l.reading = l.next == ""
		return l.reading
	})
}

// change waits until the library may change the address to next. It returns false if ctx ends first. The caller must
// call end(next) in both cases.
func (l *addressLock) change(ctx context.Context, next raft.ServerAddress) bool {
	l.update(func() { l.next = next })
	return l.await(ctx.Done(), func() bool { return !l.reading })
}

// end ends the change to that address, if there is one. A heartbeat to the new address ends it too, because the change
// may need the answer that is held back.
func (l *addressLock) end(address raft.ServerAddress) {
	l.update(func() {
		if l.next == address {
			l.next = ""
		}
	})
}

func (l *addressLock) update(change func()) {
	l.mu.Lock()
	change()
	l.mu.Unlock()
	l.changed.raise()
}

// await calls done with mu held until it returns true. It returns false if stop is closed first.
func (l *addressLock) await(stop <-chan struct{}, done func() bool) bool {
	l.mu.Lock()
	for !done() {
		changed := l.changed.wait()
		l.mu.Unlock()
		select {
		case <-changed:
		case <-stop:
			return false
		}
		l.mu.Lock()
	}
	l.mu.Unlock()
	return true
}
