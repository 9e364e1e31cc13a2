package scheduler_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/scheduler"
)

// notes is a scheduler.Meter.
type notes struct {
	mu    sync.Mutex
	lines []string
}

func (n *notes) add(words ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lines = append(n.lines, fmt.Sprint(words...))
}

func (n *notes) Decided(time.Duration)                          { n.add("decided") }
func (n *notes) Attempted(_, result string, took time.Duration) { n.add(result, " ", took) }
func (n *notes) Scheduled(attempts int, took time.Duration)     { n.add(attempts, " attempts ", took) }

func TestAttemptsAreTimedWithTheirBindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		meter := &notes{}
		refusal := errors.New("denied")
		writer := w.Writer.WithDynamic(bindingWebhook(func(string) (err error) {
			time.Sleep(2 * time.Second)
			err = refusal
			refusal = nil
			return err
		}))
		go controllers.Run(t.Context(), scheduler.NewWithWebhooks(func() bool { return true }, meter), w.Store, writer, slog.New(slog.DiscardHandler))
		w.pod("p")
		time.Sleep(30 * time.Second)
		w.node("n")
		time.Sleep(time.Minute)
		meter.mu.Lock()
		defer meter.mu.Unlock()
		want := []string{"decided", "unschedulable 0s", "decided", "error 2s", "decided", "scheduled 2s", "3 attempts 36s"}
		if !slices.Equal(meter.lines, want) {
			t.Errorf("%q, want %q", meter.lines, want)
		}
	})
}
