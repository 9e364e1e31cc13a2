package consensus

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// addressLock works around a data race in the library, which reads a follower's address without holding its own lock. The
// follower's replication goroutine reads the address after each response, and has finished with it by the time it sends
// again. addressLock keeps the address from changing in between. Any goroutine may use it, and its zero value is unlocked.
type addressLock struct {
	changed signal

	mu      sync.Mutex
	reading bool               // guarded by mu; the replication goroutine has an answer and has not sent since
	next    raft.ServerAddress // guarded by mu; empty unless the address is being changed
}

// sending notes that the replication goroutine has called the transport.
func (l *addressLock) sending() { l.update(func() { l.reading = false }) }

// answered is called before a response is returned to the replication goroutine. During an address change it blocks until
// the change has ended or stop is closed.
func (l *addressLock) answered(stop <-chan struct{}) {
	l.await(stop, func() bool {
		l.reading = l.next == ""
		return l.reading
	})
}

// beginChange waits until the library may change the address to next. It returns false if ctx ends first. The caller must
// call endChange(next) in both cases.
func (l *addressLock) beginChange(ctx context.Context, next raft.ServerAddress) bool {
	l.update(func() { l.next = next })
	return l.await(ctx.Done(), func() bool { return !l.reading })
}

// endChange ends the change to that address, if there is one. A heartbeat to the new address also calls it, because the
// change may need the blocked response in order to commit.
func (l *addressLock) endChange(address raft.ServerAddress) {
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
