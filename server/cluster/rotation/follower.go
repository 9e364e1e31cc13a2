package rotation

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/admin"
)

const (
	// minFollowInterval limits how often a busy cluster makes the Follower look at all connections.
	minFollowInterval = 250 * time.Millisecond
	followRetryDelay  = 10 * time.Second
)

// Follower makes a server use the keys of its state, and closes connections whose certificates are rejected.
type Follower struct {
	Store     *fsm.Store
	Linearize func(context.Context) error
	// Use saves the keys in the data directory, and uses them. It is idempotent.
	Use func(context.Context, join.Keys) error
	// Disconnect is pki.Holder.Disconnect.
	Disconnect func(rejected func(*x509.Certificate) bool)
	ClusterID  string
	Log        *slog.Logger

	mu       sync.Mutex
	revision uint64 // of the keys in use; guarded by mu, which is held during Use
}

// Run follows the state until ctx ends. The server must have caught up, or it would go back to earlier keys.
func (f *Follower) Run(ctx context.Context) {
	for ctx.Err() == nil {
		v := f.Store.View()
		f.Disconnect(func(cert *x509.Certificate) bool { return auth.Refusal(v, f.ClusterID, cert) != nil })
		seen := v.Revision()
		if err := f.follow(ctx); err != nil {
			f.Log.Error("cannot switch to the cluster's current keys; retrying", "error", err)
			sleep.For(ctx, followRetryDelay)
			continue
		}
		if sleep.For(ctx, minFollowInterval) {
			_ = f.Store.WaitChange(ctx, seen, "secrets", "nodes") // it fails only when ctx ends
		}
	}
}

func (f *Follower) follow(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := f.Store.View()
	if o, ok := v.Get(clusterkeys.Key); ok && o.Revision == f.revision {
		return nil
	}
	cluster, err := clusterkeys.Load(v)
	if err != nil {
		return err
	}
	if err := f.Use(ctx, cluster.Keys); err != nil {
		return err
	}
	f.revision = cluster.Revision
	return nil
}

// ServeHTTP serves join.PathProgress. It needs no revision, because it reads the newest state.
func (f *Follower) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// A failure is not an HTTP error. The response reports it as the reason why this server is behind.
	err := f.Linearize(r.Context())
	if err == nil {
		err = f.follow(r.Context())
	}
	var progress join.Progress
	if err != nil {
		progress.Behind = err.Error()
	}
	admin.WriteJSON(w, http.StatusOK, progress)
}
