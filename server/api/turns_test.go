package api

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/server/auth"
)

func TestFewWatchesOfAResourceSendAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		agent := auth.User{Name: "system:node:a", Groups: []string{"system:nodes"}}
		var sending atomic.Int64
		most := int64(sendersPerCore * runtime.GOMAXPROCS(0))
		read := make(chan struct{})
		defer close(read)
		for range 3 * most {
			go func() { // a user's watch that does not read takes no agent's turn
				_ = all.take(context.Background(), auth.User{Name: "ann"}, "pods", func() error {
					<-read
					return nil
				})
			}()
			go func() {
				_ = all.take(context.Background(), agent, "pods", func() error {
					sending.Add(1)
					<-read
					return nil
				})
			}()
		}
		synctest.Wait()
		if sending.Load() != most {
			t.Errorf("%d watches send, want %d", sending.Load(), most)
		}
		began := time.Now()
		if err := all.take(t.Context(), agent, "nodes", func() error { return nil }); err != nil || time.Since(began) > 0 {
			t.Errorf("another resource waited for %s: %v", time.Since(began), err)
		}
		left, leave := context.WithCancel(t.Context())
		leave()
		if err := all.take(left, agent, "pods", func() error { return nil }); !errors.Is(err, context.Canceled) {
			t.Errorf("a watch whose client has left got %v", err)
		}
		if err := all.take(t.Context(), agent, "pods", func() error { return nil }); err != nil || time.Since(began) != 3*maxTurn {
			t.Errorf("behind three rows of clients that do not read, a watch waited for %s: %v", time.Since(began), err)
		}
	})
}
