package stats

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"sync"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	maxCheckBytes = 1 << 20
	// maxChecksOfNamespace bounds the checks that run at the same time. Each namespace has its own limit, so that the hanging pods
	// of one cannot hold up the rollouts of another.
	maxChecksOfNamespace = 32
)

// Check returns the handler of nodestats.CheckPath.
func Check(run func(nodestats.Check) ([]nodestats.CheckResult, error), log *slog.Logger) http.HandlerFunc {
	running := runningChecks{byNamespace: map[string]int{}}
	return func(w http.ResponseWriter, r *http.Request) {
		var check nodestats.Check
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxCheckBytes)).Decode(&check)
		if r.Method != http.MethodPost || err != nil || check.Namespace == "" {
			http.Error(w, "the request must be a POST of a JSON object with a \"namespace\"", http.StatusBadRequest)
			return
		}
		count := running.add(check.Namespace, 1)
		defer running.add(check.Namespace, -1)
		if count > maxChecksOfNamespace {
			http.Error(w, "too many checks of the namespace's sites are running; try again", http.StatusTooManyRequests)
			return
		}
		results, err := run(check)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		if results == nil {
			results = []nodestats.CheckResult{}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(results); err != nil {
			log.Debug("cannot send the results of a check", "error", err)
		}
	}
}

type runningChecks struct {
	mu          sync.Mutex
	byNamespace map[string]int
}

// add returns the namespace's new count.
func (c *runningChecks) add(namespace string, delta int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byNamespace[namespace] += delta
	count := c.byNamespace[namespace]
	if count == 0 {
		delete(c.byNamespace, namespace)
	}
	return count
}
