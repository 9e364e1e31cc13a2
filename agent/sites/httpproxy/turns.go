package httpproxy

import (
	"context"
	"time"

	"github.com/holt-project/holt/internal/contract/appsleep"
)

// dialTurns lets the requests that have waited for one Service dial one after the other. It is full during a turn.
type dialTurns chan struct{}

// dialTurn is a request's permission to dial.
type dialTurn struct{ passOn *time.Timer }

// take returns when it is the caller's turn. Requests get their turns in the order of their calls.
func (all dialTurns) take(ctx context.Context) (*dialTurn, error) {
	select {
	case all <- struct{}{}:
		return &dialTurn{passOn: time.AfterFunc(appsleep.LongestTurn, all.admitNext)}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (all dialTurns) admitNext() {
	select {
	case <-all:
	default:
	}
}

// end lets the next request dial. It does so even if the turn has run out, so that the dials to a distant pod overlap.
// Only the first call has an effect, and t may be nil.
func (t *dialTurn) end() {
	if t != nil && t.passOn != nil {
		t.passOn.Reset(appsleep.DialInterval)
		t.passOn = nil
	}
}
