package fence_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	rules "github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/testkit"
)

func TestPodsOutliveARestartOnlyIfItIsAnnounced(t *testing.T) {
	for name, test := range map[string]struct {
		change          func(*world)
		downtime, lives time.Duration // lives is zero if the announcement must fail
	}{
		"announced": {func(*world) {}, time.Minute, time.Minute},
		"a slow server takes from the pod's time": {func(w *world) { w.slow = 3 * time.Second }, time.Minute, time.Minute},
		"longer than the leader waits":            {func(*world) {}, time.Hour, rules.MaxDowntime},
		"no server answers":                       {func(w *world) { w.cut = true }, time.Minute, 0},
		"the write fails":                         {func(w *world) { w.writeErr = errors.New("conflict") }, time.Minute, 0},
		"the node is lost":                        {func(w *world) { w.ready = corev1.ConditionUnknown }, time.Minute, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			test.change(w)
			var want time.Duration
			if test.lives > 0 {
				want = w.now() + test.lives
			}
			err := w.fence().AnnounceRestart(t.Context(), test.downtime)
			if (err == nil) != (test.lives > 0) || w.dies("db-0") != want {
				t.Errorf("%s: %v; the pod dies at %s, want %s", name, err, w.dies("db-0"), want)
			}
		})
	}
}

func TestARestartEndsOnlyOnceThePodsHaveTheirUsualDeadlines(t *testing.T) {
	for name, test := range map[string]struct {
		inTrial, announcesAgain, ends bool
		renewErr                      error
	}{
		"committed":            {ends: true},
		"still in its trial":   {inTrial: true},
		"a shim is hanging":    {renewErr: errors.New("timeout")},
		"the next one follows": {announcesAgain: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			testkit.Must(t, w.fence().AnnounceRestart(t.Context(), time.Minute))
			w.renewErr = test.renewErr
			next := w.fence()
			if test.announcesAgain {
				testkit.Must(t, next.AnnounceRestart(t.Context(), time.Minute))
			}
			go next.Run(t.Context())
			go next.EndRestart(t.Context(), func() bool { return test.inTrial })
			time.Sleep(5 * time.Second)
			synctest.Wait()
			var hasEnded bool
			w.set(func() { hasEnded = w.restart == "" })
			left := w.dies("db-0") - w.now()
			if hasEnded != test.ends || hasEnded && left > 10*time.Second {
				t.Errorf("%s: the restart has ended: %t, and the pod has %s left", name, hasEnded, left)
			}
		})
	}
}
