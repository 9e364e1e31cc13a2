package admin

import (
	"net/http"
	"sync"

	"github.com/holt-project/holt/server/transport/fairness"
)

// SeatOfGet takes a seat in the gate for a user's GET request. If the method is wrong, the gate is full or the request ends
// while it waits, it writes an error response and returns false. busy is the message for a full gate. It is safe to call
// leave more than once.
func SeatOfGet(w http.ResponseWriter, r *http.Request, gate *fairness.Gate, user, busy string) (leave func(), ok bool) {
	if r.Method != http.MethodGet {
		WriteStatus(w, http.StatusMethodNotAllowed, "only GET is allowed on this path")
		return nil, false
	}
	seat, err := gate.Enter(r.Context(), user)
	if err != nil {
		w.Header().Set("Retry-After", "1")
		WriteStatus(w, http.StatusTooManyRequests, busy)
		return nil, false
	}
	return sync.OnceFunc(seat.Leave), true
}
