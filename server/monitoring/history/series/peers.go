package series

import (
	"context"
	"fmt"
	"net/http"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/admin"
)

// CopyPath answers another server's GET with all series.
const CopyPath = Path + "/copy"

// ServeCopy serves CopyPath.
func (h *History) ServeCopy(w http.ResponseWriter, r *http.Request, user auth.User) {
	if !user.Trusted || !user.In(auth.ServersGroup) {
		admin.WriteStatus(w, http.StatusForbidden, "only servers may copy the history of metrics; use "+Path+" instead")
		return
	}
	h.admit(w, r, user, func() {
		w.Header().Set("Content-Type", "application/cbor-seq")
		_ = h.table.Encode(w) // the other server logs an incomplete copy
	})
}

// copyFromPeers fills gaps at the start, and after each absence. It asks all servers, because each may have gaps of its
// own. A failed copy is only logged, and is not tried again before the next absence.
func (h *History) copyFromPeers(ctx context.Context) {
	for {
		for _, peer := range h.cfg.Peers() {
			if err := h.copyFrom(ctx, peer); err != nil && ctx.Err() == nil {
				h.cfg.Log.Info("cannot copy the history of metrics from another server", "server", peer, "error", err)
			}
		}
		select {
		case <-h.missed:
		case <-ctx.Done():
			return
		}
	}
}

// copyFrom merges a peer's history into the table. If the transfer breaks off, the records received so far stay merged.
func (h *History) copyFrom(ctx context.Context, peer string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, peer+CopyPath, nil)
	if err != nil {
		return err
	}
	answer, err := h.cfg.Transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("it responded with %s; it may be starting, or its history may be turned off", answer.Status)
	}
	return h.table.Merge(answer.Body, h.cfg.Now())
}
