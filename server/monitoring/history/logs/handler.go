package logs

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/jsonstream"
)

// Config configures a Handler.
type Config struct {
	Store     *fsm.Store
	Linearize func(context.Context) error
	Authz     auth.Rules
	// Agent returns the base URL of a node's agent, and the transport to it.
	Agent func(*corev1.Node) (*url.URL, http.RoundTripper, error)
	// NoHistory leaves deleted pods out.
	NoHistory bool
}

// Handler serves holtapi.PathLogs.
type Handler struct {
	cfg Config
	// A stream holds a seat in streams for as long as it is open. It holds one in backlogs only while it sends the backlog,
	// which takes the most memory. Searches and downloads take much longer, so they have their own gates.
	streams                       *fairness.Streams
	backlogs, searches, downloads *fairness.Gate
}

// New returns the handler.
func New(cfg Config) *Handler {
	return &Handler{
		cfg:       cfg,
		streams:   fairness.NewStreams(fairness.Limits{Seats: 128, Share: 32, Reserve: 8}),
		backlogs:  fairness.New(fairness.Limits{Seats: 8, Share: 4, Reserve: 2, Queue: 128, QueueShare: 32, Wait: 15 * time.Second}),
		searches:  fairness.New(fairness.Limits{Seats: 4, Share: 2, Reserve: 1, Queue: 32, QueueShare: 4, Wait: 15 * time.Second}),
		downloads: fairness.New(fairness.Limits{Seats: 4, Share: 2, Reserve: 1, Queue: 32, QueueShare: 4, Wait: 5 * time.Second}),
	}
}

// Serve answers the request of an authenticated user.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	q, err := parseQuery(r.URL.Query())
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, err.Error())
		return
	}
	const busy = "too many log streams are open: close some, or try again in a moment"
	seated, leave, ok := admin.StreamOfGet(w, r, h.streams, user, busy)
	if !ok {
		return
	}
	defer leave()
	gate := h.backlogs
	full := busy
	switch {
	case q.all:
		gate = h.downloads
		full = "too many logs are being downloaded: try again when one has finished"
	case q.search != "":
		gate = h.searches
		full = "too many logs are being searched: try again in a moment"
	}
	backlogSent, ok := admin.SeatOfGet(w, r.WithContext(seated), gate, user, full)
	if !ok {
		return
	}
	defer backlogSent()
	ctx, cancel := context.WithTimeout(r.Context(), roundTimeout)
	// Logs are needed without a leader too, so after a failure or a timeout, go on with this server's possibly stale state.
	_ = h.cfg.Linearize(ctx)
	cancel()
	s := newStream(h.cfg, q, user, rights.Of(r.Context(), h.cfg.Authz, user))
	switch {
	case !s.permitted():
		admin.WriteStatus(w, http.StatusForbidden, s.forbidden().Error())
	case s.namespace == nil:
		admin.WriteStatus(w, http.StatusNotFound, fmt.Sprintf("%s %q does not exist: check the name; the logs of a deleted namespace are not kept",
			holtapi.TextNamespace, q.app.Namespace))
	default:
		// The connection must outlast an eviction, so that the client gets the reason in the last message.
		jsonstream.Serve(w, r, func(connected context.Context, send jsonstream.Send) { s.run(connected, seated, send, backlogSent) })
	}
}
