package keyring

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/holtapi/keysapi"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

// changeTimeout bounds a rotation and a drop.
const changeTimeout = 20 * time.Second

// Handler returns the handler of keysapi.PathKeys and what is below it.
// A server that does not lead asks the leader for changes.
func (m *Manager) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+keysapi.PathKeys, func(w http.ResponseWriter, r *http.Request) {
		_ = m.Cluster.Linearize(r.Context()) // without a quorum, this server's own view is still useful
		// A server that cannot report its keys appears in the report with its error.
		admin.WriteJSON(w, http.StatusOK, m.Report(r.Context()))
	})
	mux.HandleFunc("GET "+keysapi.PathRing, func(w http.ResponseWriter, _ *http.Request) {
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
	mux.HandleFunc("DELETE "+keysapi.PathKeys+"/{id}", m.onLeader(func(ctx context.Context, r *http.Request) (any, error) {
		return struct{}{}, m.Drop(ctx, r.PathValue("id"))
	}))
	return mux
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
	{Err: ErrNeeded, Code: http.StatusConflict},
	{Err: ErrUnknown, Code: http.StatusNotFound},
	{Err: ErrUnavailable, Code: http.StatusServiceUnavailable},
}
