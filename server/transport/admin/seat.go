package admin

import (
	"context"
	"net/http"
	"sync"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/fairness"
)

// SeatOfGet takes a seat in the gate for a user's GET request. If the method is wrong, the gate is full or the request ends
// while it waits, it writes an error response and returns false. busy is the message for a full gate. It is safe to call
// leave more than once.
func SeatOfGet(w http.ResponseWriter, r *http.Request, gate *fairness.Gate, user auth.User, busy string) (leave func(), ok bool) {
	if !requireGet(w, r) {
		return nil, false
	}
	seat, err := gate.Enter(r.Context(), fairness.FlowOf(r.Context(), user))
	if err != nil {
		WriteBusy(w, busy)
		return nil, false
	}
	return sync.OnceFunc(seat.Leave), true
}

// StreamOfGet is like SeatOfGet for a response that need not end. The returned context is the request's, except that it is also
// canceled when the stream is evicted. leave must be called once.
func StreamOfGet(w http.ResponseWriter, r *http.Request, streams *fairness.Streams, user auth.User,
	busy string) (ctx context.Context, leave func(), ok bool) {
	if !requireGet(w, r) {
		return nil, nil, false
	}
	ctx, stream, err := streams.Open(r.Context(), fairness.FlowOf(r.Context(), user))
	if err != nil {
		WriteBusy(w, busy)
		return nil, nil, false
	}
	return ctx, stream.Close, true
}

// WriteBusy responds with 429, and asks the client to try again.
func WriteBusy(w http.ResponseWriter, message string) {
	w.Header().Set("Retry-After", "1")
	WriteStatus(w, http.StatusTooManyRequests, message)
}

func requireGet(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodGet {
		WriteStatus(w, http.StatusMethodNotAllowed, "only GET is allowed on this path")
		return false
	}
	return true
}
