package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	// starvedEnv says how long TestStarvedServers lasts instead of 20 s, such as 10m.
	starvedEnv = "HOLT_STARVED_FOR"
	// starvedPercentEnv names another share of a core than 5.
	starvedPercentEnv = "HOLT_STARVED_PERCENT"
)

// TestStarvedServers gives each server 5% of a core. Each second it sends one write, and asks all servers who leads.
func TestStarvedServers(t *testing.T) {
	alone(t)
	length, err := time.ParseDuration(cmp.Or(os.Getenv(starvedEnv), "20s"))
	testkit.Must(t, err)
	percent, err := strconv.Atoi(cmp.Or(os.Getenv(starvedPercentEnv), "5"))
	testkit.Must(t, err)
	c := ownCluster(t, harness.Size{Servers: 3, Agents: 1})
	before, err := c.AwaitSameState(within(t, bound))
	testkit.Must(t, err)
	limit := func(percent int) {
		for _, s := range c.Servers() {
			testkit.Must(t, localcluster.LimitCPU(c.Local, s.Name, percent))
		}
	}
	limit(percent)

	var wg sync.WaitGroup
	var led, written atomic.Int64
	seconds := int64(length.Seconds())
	for i := range seconds {
		wg.Go(func() {
			if someServerLeads(t.Context(), c) {
				led.Add(1)
			}
		})
		wg.Go(func() {
			if harness.WriteConfigMap(t.Context(), c.FailoverAPI, "default", fmt.Sprint("starved-", i)) == nil {
				written.Add(1)
			}
		})
		time.Sleep(time.Second)
	}
	wg.Wait()
	limit(0)

	var report holtapi.Overview
	testkit.Must(t, c.API.Do(within(t, bound), client.Request{Method: http.MethodGet, Path: holtapi.PathOverview}, &report))
	for _, p := range report.Problems {
		t.Logf("%s: %s", p.Object, p.Reason)
	}
	after, err := c.AwaitSameState(within(t, bound))
	testkit.Must(t, err)
	elections := after.Term - before.Term
	t.Logf("in %d s: %d elections, a leader in %d s, %d writes acknowledged within a second", seconds, elections, led.Load(), written.Load())
	if elections > 5 || 100*led.Load() < 95*seconds {
		t.Error("want at most 5 elections, and a leader for 95% of the time")
	}
	slowCPU := func(p holtapi.Problem) bool { return strings.HasPrefix(p.Reason, "slow CPU") }
	if 100*written.Load() < 90*seconds && !slices.ContainsFunc(report.Problems, slowCPU) {
		t.Error("writes are slow, and holt status does not name the slow CPU")
	}
}

func someServerLeads(ctx context.Context, c *harness.Cluster) bool {
	var wg sync.WaitGroup
	var leads atomic.Bool
	for _, server := range c.Servers() {
		wg.Go(func() {
			if s, err := c.Status(ctx, server.Name); err == nil && s.Role == "leader" {
				leads.Store(true)
			}
		})
	}
	wg.Wait()
	return leads.Load()
}

// TestStalledServerFailsNoWrite protects the other tests, whose servers may get no processor for seconds on a busy machine.
func TestStalledServerFailsNoWrite(t *testing.T) {
	sideBySide(t, short)
	const stall = 4 * time.Second
	c := ownCluster(t, harness.Size{Servers: 1})
	testkit.Must(t, c.NewNamespace(within(t, bound), "before"))

	server := c.Servers()[0].PID
	testkit.Must(t, syscall.Kill(server, syscall.SIGSTOP))
	time.AfterFunc(stall, func() { _ = syscall.Kill(server, syscall.SIGCONT) }) // the test may have removed the server
	testkit.Must(t, c.NewNamespace(within(t, bound), "during"))
}
