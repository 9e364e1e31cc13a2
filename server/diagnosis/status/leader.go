package status

import (
	"context"
	"net/http"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/transport/admin"
)

// Leader serves client.PathLeader.
func Leader(linearize func(context.Context) error) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+client.PathLeader, func(w http.ResponseWriter, r *http.Request) {
		if err := linearize(r.Context()); err != nil {
			admin.WriteStatus(w, http.StatusServiceUnavailable, err.Error())
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	return mux
}
