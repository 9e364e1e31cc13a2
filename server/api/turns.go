package api

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/holt-project/holt/server/auth"
)

const (
	// sendersPerCore is how many watches of a resource send at a time. A send waits for its connection's goroutines, so one
	// would leave the core idle.
	sendersPerCore = 2
	// maxTurn is how long an agent that does not read keeps the others waiting.
	maxTurn = 20 * time.Millisecond
)

// turns lets a few agents' watches of each resource send at a time. One change may wake thousands of them. If they all ran
// at once, each step of every other request would wait for all of them. Other users take no turns, so their slow watches
// delay nobody.
type turns struct {
	senders sync.Map // chan struct{} by resource; it holds a value for each watch that sends
}

// take runs send in the caller's turn, unless ctx is canceled first.
func (t *turns) take(ctx context.Context, user auth.User, resource string, send func() error) error {
	if _, agent := user.NodeName(); !agent {
		return send()
	}
	found, ok := t.senders.Load(resource)
	if !ok {
		found, _ = t.senders.LoadOrStore(resource, make(chan struct{}, sendersPerCore*runtime.GOMAXPROCS(0)))
	}
	senders := found.(chan struct{})
	select {
	case senders <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	endTurn := func() { <-senders }
	overdue := time.AfterFunc(maxTurn, endTurn)
	defer func() {
		if overdue.Stop() {
			endTurn()
		}
	}()
	err := send()
	runtime.Gosched() // send has only woken the goroutine that writes to the connection; those must not pile up either
	return err
}
