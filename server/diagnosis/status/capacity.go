package status

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/memory"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/diagnosis/overview"
)

const (
	// capacityCheck is how often a server compares its state with the limits. It repeats a warning after capacityRepeat.
	capacityCheck  = 10 * time.Second
	capacityRepeat = 10 * time.Minute
)

// capacityProblems reports a state that nears this server's memory. The leader also reports the state's own limit,
// which is the same on all servers.
func capacityProblems(raft *consensus.Server) []holtapi.OwnProblem {
	st := raft.Status()
	problems := overview.MemoryProblems(st.Store, memory.Limit(os.DirFS("/")))
	if st.Role == "leader" {
		problems = append(problems, overview.StateProblems(st.Store)...)
	}
	return problems
}

// logCapacity logs the problems of capacityProblems until ctx ends.
func logCapacity(ctx context.Context, raft *consensus.Server, log *slog.Logger) {
	var logged []holtapi.OwnProblem
	var loggedAt time.Time
	for sleep.UntilBeat(ctx, capacityCheck) {
		problems := capacityProblems(raft)
		same := slices.EqualFunc(problems, logged, func(a, b holtapi.OwnProblem) bool { return a.Severity == b.Severity })
		if same && time.Since(loggedAt) < capacityRepeat {
			continue
		}
		for _, p := range problems {
			log.Warn(p.Reason)
		}
		logged = problems
		loggedAt = time.Now()
	}
}
