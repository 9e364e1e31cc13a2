package agent

import (
	"encoding/json"
	"net/http"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/join"
)

// withRotation adds the route that a server calls to make the agent follow a key rotation. Users with access to nodes/proxy
// can reach this route too, so it accepts no keys in the request. The agent reads them from the API instead.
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
		// A failure from here on is reported in progress.Behind, and the status is still 200.
		var progress join.Progress
		if req.Node != node {
			progress.Behind = "its address belongs to node " + node
		} else if err := self.identity.FollowKeys(r.Context(), self.api, req.Revision); err != nil {
			progress.Behind = "it cannot apply the new keys: " + err.Error()
		} else if req.Pods {
			progress.Pods = manager.RefreshVolumes(req.Revision)
		}
		_ = json.NewEncoder(w).Encode(progress) // a server that went away needs no answer
	})
}
