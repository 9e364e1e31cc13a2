package admin

import (
	"net/http"
	"sync"

	"github.com/holt-project/holt/server/transport/fairness"
)

// SeatOfGet takes a seat for a user's GET. Otherwise it answers the request; busy is the message of a full gate.
// leave may be called again.
func SeatOfGet(w http.ResponseWriter, r *http.Request, gate *fairness.Gate, user, busy string) (leave func(), ok bool) {
	if r.Method != http.MethodGet {
		WriteStatus(w, http.StatusMethodNotAllowed, "only GET is possible here")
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
