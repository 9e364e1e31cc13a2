package simulate

import (
	"time"

	"github.com/holt-project/holt/server/consensus"
)

// timingOf is that of a release, but for two values that only cost wake-ups in an idle moment or time at the end.
// The timeouts grow in a quarter of the runs only, because grown timeouts spare a cluster most elections.
func timingOf(seed uint64) consensus.Timing {
	t := consensus.Timing{Commit: 200 * time.Millisecond, Request: 5 * time.Second}
	if seed%8 > 1 {
		t.MaxHeartbeat = time.Nanosecond
	}
	return t
}
