package keyring

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi/keysapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

const (
	// changeTimeout bounds a rotation and a drop.
	changeTimeout = 20 * time.Second
	// completeTimeout is how long an export waits for this server to fetch a new key, and completeInterval is how often it
	// checks.
	completeTimeout  = 3 * time.Second
	completeInterval = 20 * time.Millisecond
)

// Handler returns the handler of keysapi.PathKeys and what is below it.
// A server that does not lead asks the leader for changes.
func (m *Manager) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+keysapi.PathKeys, func(w http.ResponseWriter, r *http.Request) {
		_ = m.Cluster.Linearize(r.Context()) // without a quorum, this server's own view is still useful
		// A server that cannot report its keys appears in the report with its error.
		withBackups := r.URL.Query().Get(keysapi.ParamBackups) == "true"
		admin.WriteJSON(w, http.StatusOK, m.Report(r.Context(), withBackups))
	})
	mux.HandleFunc("GET "+keysapi.PathBackups, func(w http.ResponseWriter, r *http.Request) {
		admin.WriteJSON(w, http.StatusOK, m.ownBackups(r.Context()))
	})
	mux.HandleFunc("GET "+keysapi.PathRing, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get(keysapi.ParamComplete) == "true" {
			m.awaitListedKeys(r.Context())
		}
		admin.WriteJSON(w, http.StatusOK, m.Keys.Ring())
	})
	mux.HandleFunc("POST "+keysapi.PathKeys, m.onLeader(func(ctx context.Context, _ *http.Request) (any, error) {
		id, err := m.Rotate(ctx, time.Now())
		if err != nil {
			return nil, err
		}
		return keysapi.Rotation{Primary: id}, nil
	}))
	mux.HandleFunc("POST "+keysapi.PathMarks, m.onLeader(func(ctx context.Context, r *http.Request) (any, error) {
		return m.Mark(ctx, keysapi.Marks{Saved: r.URL.Query()["saved"], Exported: r.URL.Query()["exported"]})
	}))
	mux.HandleFunc("DELETE "+keysapi.PathKeys+"/{id}", m.serveDrop)
	return mux
}

func (m *Manager) serveDrop(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	if err := m.checkBeforeForwarding(r.Context(), id); err != nil {
		changeErrors.Write(w, err)
		return
	}
	drop := m.onLeader(func(ctx context.Context, _ *http.Request) (any, error) { return struct{}{}, m.Drop(ctx, id) })
	drop(w, r)
}

// awaitListedKeys waits until this server has all listed keys, so that an export right after a rotation includes the new
// key. It gives up after completeTimeout, because the keys must be available without a quorum too.
func (m *Manager) awaitListedKeys(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, completeTimeout)
	defer cancel()
	if err := m.Cluster.Linearize(ctx); err != nil {
		return
	}
	for {
		missing := slices.DeleteFunc(Listed(m.Store.View()).IDs(), m.Keys.Ring().Has)
		if len(missing) == 0 || !sleep.For(ctx, completeInterval) {
			return
		}
	}
}

// onLeader responds with the result of do on the leader. The requests have no body.
func (m *Manager) onLeader(do func(context.Context, *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		m.Forwarder.OnLeader(w, r, http.NoBody, changeErrors, func(ctx context.Context, _ io.Reader) (any, error) {
			ctx, cancel := context.WithTimeout(ctx, changeTimeout)
			defer cancel()
			return do(ctx, r)
		})
	}
}

var changeErrors = admin.Errors{
	{Err: consensus.ErrUnknownOutcome, Code: http.StatusGatewayTimeout, Advice: "check `holt keys list` before you try again"},
	{Err: ErrPending, Code: keysapi.StatusPending},
	{Err: ErrNeeded, Code: http.StatusConflict},
	{Err: ErrUnknown, Code: http.StatusNotFound},
	{Err: ErrUnavailable, Code: http.StatusServiceUnavailable},
}
