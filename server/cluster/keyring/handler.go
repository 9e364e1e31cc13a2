package keyring

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

// The paths of the key ring on every server. Administrators and servers may use them; the API has made sure of that.
const (
	// PathKeys answers GET with a Report and POST, which rotates, with a Rotation. DELETE of PathKeys/ID drops a key.
	PathKeys = "/holt/v1/keys"
	// PathRing answers GET with the server's ring, secrets included.
	PathRing = PathKeys + "/ring"
	// PathMarks takes the query of Marks by POST, and answers with the Listing. Release v0.2.0 answers with 405.
	PathMarks = PathKeys + "/marks"
)

// changeTimeout bounds a rotation and a drop.
const changeTimeout = 20 * time.Second

// Rotation is the answer to a rotation.
type Rotation struct {
	// Primary is the ID of the new key.
	Primary string `json:"primary"`
}

// Handler returns the handler of PathKeys and what is below it. A server that does not lead asks the leader for changes.
func (m *Manager) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+PathKeys, func(w http.ResponseWriter, r *http.Request) {
		_ = m.Cluster.Linearize(r.Context()) // without a quorum, what this server knows is worth telling
		admin.WriteJSON(w, http.StatusOK, m.Report(r.Context()))
	})
	mux.HandleFunc("GET "+PathRing, func(w http.ResponseWriter, _ *http.Request) {
		admin.WriteJSON(w, http.StatusOK, m.Keys.Ring())
	})
	mux.HandleFunc("POST "+PathKeys, m.onLeader(func(ctx context.Context, _ *http.Request) (any, error) {
		id, err := m.Rotate(ctx, time.Now())
		return Rotation{id}, err
	}))
	mux.HandleFunc("POST "+PathMarks, m.onLeader(func(ctx context.Context, r *http.Request) (any, error) {
		return m.Mark(ctx, Marks{Saved: r.URL.Query()["saved"], Exported: r.URL.Query()["exported"]})
	}))
	mux.HandleFunc("DELETE "+PathKeys+"/{id}", m.onLeader(func(ctx context.Context, r *http.Request) (any, error) {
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
	{Err: consensus.ErrUnknownOutcome, Code: http.StatusGatewayTimeout, Advice: "look at holt keys list before you repeat it"},
	{Err: ErrNeeded, Code: http.StatusConflict},
	{Err: ErrUnknown, Code: http.StatusNotFound},
	{Err: ErrUnavailable, Code: http.StatusServiceUnavailable},
}
