package stats

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// maxActivityQuestion allows for appsleep.MaxTargets of the longest names.
const maxActivityQuestion = 256 << 10

// Activity returns the handler of appsleep.ActivityPath. ofProxy and ofSites return one entry for each target, and the sites' entry
// is nil if they have no route to it.
func Activity(ofProxy func([]appsleep.Target) []appsleep.Activity, ofSites func([]appsleep.Target) ([]*appsleep.Activity, error),
	log *slog.Logger) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var targets []appsleep.Target
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxActivityQuestion)).Decode(&targets)
		if err != nil || len(targets) > appsleep.MaxTargets {
			http.Error(w, fmt.Sprintf("the body must be a JSON list of at most %d Services and pods", appsleep.MaxTargets), http.StatusBadRequest)
			return
		}
		inSites, err := ofSites(targets)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		all := ofProxy(targets)
		for i, activity := range inSites {
			if activity != nil {
				all[i] = all[i].Merge(*activity)
			}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(all); err != nil {
			log.Debug("cannot send the activity of Services and pods", "error", err)
		}
	}
}
