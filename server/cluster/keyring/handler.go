package keyring

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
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

// Handler returns the handler of holtapi.PathKeys and what is below it.
func (m *Manager) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+holtapi.PathKeys, func(w http.ResponseWriter, r *http.Request) {
		_ = m.Cluster.Linearize(r.Context()) // without a quorum, this server's own view is still useful
		// A server that cannot report its keys appears in the report with its error.
		withBackups := r.URL.Query().Get(holtapi.ParamBackups) == "true"
		admin.WriteJSON(w, http.StatusOK, m.Report(r.Context(), withBackups))
	})
	mux.HandleFunc("GET "+holtapi.PathKeyBackups, func(w http.ResponseWriter, r *http.Request) {
		admin.WriteJSON(w, http.StatusOK, m.ownBackups(r.Context()))
	})
	mux.HandleFunc("GET "+holtapi.PathKeyRing, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get(holtapi.ParamComplete) == "true" {
			m.awaitListedKeys(r.Context())
		}
		admin.WriteJSON(w, http.StatusOK, m.Keys.Ring())
	})
	mux.HandleFunc("POST "+holtapi.PathKeys, change(func(ctx context.Context, _ *http.Request) (any, error) {
		id, err := m.Rotate(ctx, time.Now())
		if err != nil {
			return nil, err
		}
		l := load(m.Store.View())
		return holtapi.KeyRotation{Primary: id, RecoveryKey: l.describeRecoveryKey(), Sealed: slices.Contains(l.Marks().Sealed, id)}, nil
	}))
	mux.HandleFunc("GET "+holtapi.PathRecoveryKey, func(w http.ResponseWriter, _ *http.Request) {
		admin.WriteJSON(w, http.StatusOK, recoveryStatus(m.Store.View()))
	})
	mux.HandleFunc("POST "+holtapi.PathRecoveryKey, change(func(ctx context.Context, r *http.Request) (any, error) {
		var request holtapi.RecoveryKeyChange
		if err := json.NewDecoder(io.LimitReader(r.Body, maxAnswer)).Decode(&request); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRejected, err)
		}
		return struct{}{}, m.SetRecoveryKey(ctx, request)
	}))
	mux.HandleFunc("POST "+holtapi.PathKeyMarks, change(func(ctx context.Context, r *http.Request) (any, error) {
		return m.Mark(ctx, holtapi.KeyMarks{Saved: r.URL.Query()["saved"], Exported: r.URL.Query()["exported"]})
	}))
	mux.HandleFunc("DELETE "+holtapi.PathKeys+"/{id}", change(func(ctx context.Context, r *http.Request) (any, error) {
		return struct{}{}, m.Drop(ctx, r.PathValue("id"))
	}))
	return mux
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

// change returns a handler that responds with the result of a change to the ring.
func change(do func(context.Context, *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		result, err := do(ctx, r)
		changeErrors.Respond(w, result, err)
	}
}

var changeErrors = admin.Errors{
	{Err: consensus.ErrUnknownOutcome, Code: http.StatusGatewayTimeout, Advice: "check `holt keys list` before you try again"},
	{Err: ErrPending, Code: holtapi.StatusDropPending},
	{Err: ErrNeeded, Code: http.StatusConflict},
	{Err: ErrRejected, Code: http.StatusConflict},
	{Err: ErrUnknown, Code: http.StatusNotFound},
	{Err: ErrUnavailable, Code: http.StatusServiceUnavailable},
}
