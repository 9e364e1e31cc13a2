package simulate

import (
	"time"

	"github.com/holt-project/holt/server/consensus"
)

// timingOf returns the production timing, except for two values that would only add idle wake-ups or waiting at the end of
// a run. The timeouts may grow in only a quarter of the runs, because raised timeouts prevent most elections.
func timingOf(seed uint64) consensus.Timing {
	t := consensus.Timing{Commit: 200 * time.Millisecond, Request: 5 * time.Second}
	if seed%8 > 1 {
		t.MaxHeartbeat = time.Nanosecond
	}
	return t
}
