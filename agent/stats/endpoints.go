package stats

import (
	"encoding/json"
	"log/slog"
	"net/http"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Endpoints returns the handler of nodestats.EndpointsPath.
func Endpoints(counters func(namespace string) ([]nodestats.Counter, error), log *slog.Logger) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		namespace := r.URL.Query().Get("namespace")
		if namespace == "" {
			http.Error(w, "the \"namespace\" parameter is required", http.StatusBadRequest)
			return
		}
		all, err := counters(namespace)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		if all == nil {
			all = []nodestats.Counter{}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(all); err != nil {
			log.Debug("cannot send the counters of endpoints", "error", err)
		}
	}
}
