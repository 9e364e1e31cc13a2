package changes

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

// queryTimeout bounds a search, and then the wait for the client.
const queryTimeout = 20 * time.Second

// queryLimits limit the concurrent queries on one server. The shares apply to each user.
var queryLimits = fairness.Limits{Seats: 4, Share: 2, Reserve: 1, Queue: 256, QueueShare: 64, Wait: 15 * time.Second}

// Serve handles the request of an authenticated user. It works without a leader. Every 403 and 404 must contain the words
// "the history", because that is how holt history tells them from the errors of a server without this route.
func (h *History) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	// The switch reports a parse error before s is used.
	q, err := parseQuery(r.URL.RawQuery, h.cfg.Kinds)
	s := &search{query: q, may: rights.Of(r.Context(), h.cfg.Authz, user), named: q.object()}
	switch {
	case h.cfg.Off:
		admin.WriteStatus(w, http.StatusNotFound, holtapi.TextHistory+" is off on this server; to turn it on, remove --history=false and restart the server")
	case err != nil:
		admin.WriteStatus(w, http.StatusBadRequest, err.Error())
	case s.named.Name != "" && !s.may("get", s.named) && !s.mayList(s.named.Resource, stream{Namespace: s.named.Namespace}):
		admin.WriteStatus(w, http.StatusForbidden, fmt.Sprintf("user %q cannot read %s of %s without permission to get that object",
			user.Name, holtapi.TextHistory, s.named))
	default:
		h.answer(w, r, user, s)
	}
}

// answer runs the search and writes the response. The search fails only when ctx ends, so its error is reported as a slow
// disk. An unreadable file shows up as a gap instead.
func (h *History) answer(w http.ResponseWriter, r *http.Request, user auth.User, s *search) {
	leave, ok := admin.SeatOfGet(w, r, h.gate, user, "too many history queries are in progress: try again in a moment")
	if !ok {
		return
	}
	defer leave()
	ctx, cancel := context.WithTimeout(r.Context(), queryTimeout)
	defer cancel()
	var page holtapi.HistoryPage
	var err error
	select {
	case <-h.journal.loaded:
		s.view = h.cfg.Store.View()
		page, err = h.search(ctx, s)
	case <-ctx.Done():
		err = ctx.Err()
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(queryTimeout)) // fails only on a closed connection
	if err != nil {
		admin.WriteStatus(w, http.StatusServiceUnavailable, "this server's disk is too slow to read the history: try again, or ask another server")
		return
	}
	admin.WriteJSON(w, http.StatusOK, page)
}
