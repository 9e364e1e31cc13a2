package agent

import (
	"encoding/json"
	"net/http"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/join"
)

// withRotation adds the route by which a server makes the agent follow a rotation of keys. Users of nodes/proxy reach it too,
// so it takes no keys: the agent reads them from the API.
func withRotation(node string, self member, manager *pods.Manager, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != join.PathProgress {
			next.ServeHTTP(w, r)
			return
		}
		var req join.ProgressRequest
		if !streams.FromServer(r) || json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&req) != nil {
			http.Error(w, "only a server may ask for the progress of a rotation", http.StatusForbidden)
			return
		}
		var progress join.Progress
		if req.Node != node {
			progress.Behind = "the node " + node + " has its address"
		} else if err := self.identity.FollowKeys(r.Context(), self.api, req.Revision); err != nil {
			progress.Behind = "it cannot take the keys: " + err.Error()
		} else if req.Pods {
			progress.Pods = manager.RefreshVolumes(req.Revision)
		}
		_ = json.NewEncoder(w).Encode(progress) // a server that went away needs no answer
	})
}
