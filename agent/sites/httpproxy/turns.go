package httpproxy

import (
	"context"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// maxUnansweredDials bounds the dials that compete for the queue of a listener that cannot keep up. Among too many, some would
// complete their handshake and then find no room for longer than the dead host timeout.
const maxUnansweredDials = 12

// dialTurns lets the requests that have waited for one Service dial one after the other.
type dialTurns struct {
	current    chan struct{} // full during a turn
	unanswered chan struct{} // has an element for each turn that has not ended, even if it has run out
}

func newDialTurns() dialTurns {
	return dialTurns{current: make(chan struct{}, 1), unanswered: make(chan struct{}, maxUnansweredDials)}
}

// dialTurn is a request's permission to dial.
type dialTurn struct {
	all    dialTurns
	passOn *time.Timer // nil once the turn has ended
}

// take returns when it is the caller's turn. Requests get their turns in the order of their calls.
func (all dialTurns) take(ctx context.Context) (*dialTurn, error) {
	if err := all.awaitRoom(ctx); err != nil {
		return nil, err
	}
	all.current <- struct{}{} // each turn ahead of this one lasts at most appsleep.LongestTurn
	return &dialTurn{all: all, passOn: time.AfterFunc(appsleep.LongestTurn, all.admitNext)}, nil
}

// awaitRoom counts the caller among the unanswered dials. If there is room, it succeeds even after ctx has ended, so that a request
// gets a last try at the end of its wait.
func (all dialTurns) awaitRoom(ctx context.Context) error {
	select {
	case all.unanswered <- struct{}{}:
		return nil
	default:
	}
	select {
	case all.unanswered <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (all dialTurns) admitNext() {
	select {
	case <-all.current:
	default:
	}
}

// end lets the next request dial. It does so even if the turn has run out, so that the dials to a distant pod overlap.
// Only the first call has an effect, and t may be nil.
func (t *dialTurn) end() {
	if t == nil || t.passOn == nil {
		return
	}
	t.passOn.Reset(appsleep.DialInterval)
	t.passOn = nil
	<-t.all.unanswered
}
