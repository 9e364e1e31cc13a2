package logs_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/monitoring/history/logs"
)

func (c *cluster) wantLast(pod string, previous bool, n int, want ...string) {
	c.Helper()
	got, err := logs.New(c.cfg).Last(c.Context(), "ns", pod, "main", previous, n)
	if err != nil || !slices.Equal(got, want) {
		c.Errorf("got %.40q and the error %v, want %.40q", got, err, want)
	}
}

func TestLastTellsRunsApart(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.cfg.NoHistory = true
		c.only.Store(new("another pod"))
		a := c.pod("a", "n1")
		c.print(a, "main", 0, strings.Repeat("x", 50_000)+"\npanic")
		c.print(a, "main", 1, "restarted")
		c.wantLast("a", true, 2, strings.Repeat("x", 2048), "panic")
		c.wantLast("a", false, 2, "restarted")
		c.print(a, "main", 1, strings.Repeat("x", 3<<20))
		if got, err := logs.New(c.cfg).Last(c.Context(), "ns", "a", "main", false, 2); err == nil {
			c.Errorf("a huge log gives %.40q", got)
		}
	})
}

func TestLastReadsDeletedPods(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		first := c.start(owned("first", "batch/v1", "Job", "migrate"), "n1")
		pass(time.Second)
		second := c.start(owned("second", "batch/v1", "Job", "migrate"), "n2")
		c.print(second, "setup", 0, "ready")
		c.print(second, "main", 0, "connecting\nno such table")
		c.delete(second)
		pass(time.Second)
		c.delete(first)
		c.nodes["n3"].delay.Store(int64(time.Hour))
		c.wantLast("second", true, 2, "connecting", "no such table")

		job := fsm.Key{Resource: "jobs.batch", Namespace: "ns", Name: "migrate"}
		pod, container, lines, err := logs.New(c.cfg).LastOfApp(c.Context(), job, 3)
		if err != nil || pod != "second" || container != "main" || !slices.Equal(lines, []string{"second", "connecting", "no such table"}) {
			c.Errorf("got %s/%s, %q and the error %v", pod, container, lines, err)
		}

		c.nodes["n1"].delay.Store(int64(3 * time.Second))
		c.wantLast("first", false, 5, "first")
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := logs.New(c.cfg).Last(ctx, "ns", "first", "main", false, 5); err == nil || time.Since(began) > time.Second {
			c.Errorf("got the error %v after %v", err, time.Since(began))
		}
		c.nodes["n3"].delay.Store(0)
		if _, err := logs.New(c.cfg).Last(c.Context(), "ns", "unknown", "main", false, 5); !errors.Is(err, logs.ErrNoLog) {
			c.Errorf("an unknown pod gives %v", err)
		}
	})
}
