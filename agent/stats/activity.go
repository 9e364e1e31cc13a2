package stats

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/appsleep"
)

// maxActivityQuestion allows for appsleep.MaxServices of the longest names.
const maxActivityQuestion = 256 << 10

// Activity returns the handler of appsleep.ActivityPath. ofProxy and ofSites return one entry for each Service, and the sites' entry
// is nil if they have no route to it.
func Activity(ofProxy func([]types.NamespacedName) []appsleep.Activity, ofSites func([]types.NamespacedName) ([]*appsleep.Activity, error),
	log *slog.Logger) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var services []types.NamespacedName
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxActivityQuestion)).Decode(&services)
		if err != nil || len(services) > appsleep.MaxServices {
			http.Error(w, fmt.Sprintf("the body must be a JSON list of at most %d Services", appsleep.MaxServices), http.StatusBadRequest)
			return
		}
		inSites, err := ofSites(services)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		all := ofProxy(services)
		for i, activity := range inSites {
			if activity != nil {
				all[i] = all[i].Merge(*activity)
			}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(all); err != nil {
			log.Debug("cannot send the activity of Services", "error", err)
		}
	}
}
