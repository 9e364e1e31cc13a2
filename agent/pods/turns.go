package pods

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// maxTurn is how long a turn can last, so that a pod that hangs does not hold up the others any longer.
const maxTurn = 10 * time.Second

// turns is a semaphore that lets only a few pods at a time do the CPU-heavy parts of starting. If many started at once,
// they would all finish later, because they compete for the CPUs and for the kernel's locks. When a hundred containers
// mount their file systems together, each mount waits for all the others while the CPUs sit idle.
type turns chan struct{}

func newTurns() turns { return make(turns, 2*runtime.NumCPU()) }

// take waits for a turn and returns a function that ends it.
func (t turns) take(ctx context.Context) (end func()) {
	select {
	case t <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	free := sync.OnceFunc(func() { <-t })
	late := time.AfterFunc(maxTurn, free)
	return func() {
		late.Stop()
		free()
	}
}
