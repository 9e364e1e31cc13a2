package document

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCacheKeepsOneVersionWhileItIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache
		for i, step := range []struct {
			after   time.Duration
			version string
			builds  bool
		}{{0, "a", true}, {idleLifetime - 1, "a", false}, {idleLifetime - 1, "a", false}, {0, "b", true}, {idleLifetime + 1, "b", true}} {
			time.Sleep(step.after)
			built := false
			doc, err := c.Get("name", step.version, func() (*Document, error) {
				built = true
				return New("text/plain", []byte(step.version)), nil
			})
			if err != nil || built != step.builds || string(doc.Body()) != step.version {
				t.Errorf("step %d: built %v, %v", i, built, err)
			}
		}
	})
}

func TestCacheKeepsASlowBuildAndRunsNoSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache
		var builds atomic.Int32
		get := func() {
			if _, err := c.Get("name", "a", func() (*Document, error) {
				builds.Add(1)
				time.Sleep(3 * idleLifetime)
				return New("text/plain", nil), nil
			}); err != nil {
				t.Error(err)
			}
		}
		go get()
		time.Sleep(idleLifetime + 1)
		get() // a client's retry
		time.Sleep(10 * time.Minute)
		get()
		if builds.Load() != 1 {
			t.Errorf("%d builds, want 1", builds.Load())
		}
		time.Sleep(16 * time.Minute)
		get()
		if builds.Load() != 2 {
			t.Errorf("%d builds after an idle time, want 2", builds.Load())
		}
	})
}
