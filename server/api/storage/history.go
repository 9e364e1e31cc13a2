package storage

import (
	"context"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
)

// historyMinutes is the minimum time that a change stays in the watch history, unless newer changes push it out.
// Kubernetes compacts etcd at the same age.
const historyMinutes = 5

// ExpireHistory drops old changes from the history of watches until ctx ends, so that a server's memory use shrinks
// after a burst of work.
func ExpireHistory(ctx context.Context, store *fsm.Store) {
	var revisions [historyMinutes]uint64
	for minute := 0; sleep.For(ctx, time.Minute); minute = (minute + 1) % historyMinutes {
		store.Forget(revisions[minute])
		revisions[minute] = store.View().Revision()
	}
}
