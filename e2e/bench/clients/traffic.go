package main

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/holt-project/holt/e2e/harness"
)

// rate is the number of requests per second on each path.
const rate = 50

// audience is a group of paths that share their rows in the table.
type audience struct {
	name  string
	paths []path
}

func (a *app) ingressClients() audience { return audience{"Ingress requests", a.ingressPaths()} }

func (a *app) allClients() []audience {
	return []audience{{"new connections to the Service", a.servicePaths()}, a.ingressClients()}
}

// underLoad sends requests while during runs, and records what the clients have seen. It returns only when every request has
// been answered or has failed, so a fault that the caller repairs afterward cannot shorten any wait.
func (t *trial) underLoad(ctx context.Context, audiences []audience, during func() error) error {
	loads := map[path]*harness.Load{}
	for _, a := range audiences {
		for _, p := range a.paths {
			loads[p] = p.startLoad()
		}
	}
	// The random part keeps the rounds from falling into step with the cluster's timers.
	harness.Sleep(ctx, time.Second/2+rand.N(time.Second))
	err := during()
	reports := stopLoads(loads)
	if err != nil {
		return err
	}
	for _, a := range audiences {
		t.addReports(a, reports)
	}
	return ctx.Err()
}

// stopLoads stops all loads at the same moment.
func stopLoads(loads map[path]*harness.Load) map[path]harness.Report {
	reports := map[path]harness.Report{}
	var mu sync.Mutex
	var stopping sync.WaitGroup
	for p, load := range loads {
		stopping.Go(func() {
			report := load.Stop()
			mu.Lock()
			defer mu.Unlock()
			reports[p] = report
		})
	}
	stopping.Wait()
	return reports
}

func (t *trial) addReports(a audience, reports map[path]harness.Report) {
	var failed int
	var longest time.Duration
	for _, p := range a.paths {
		report := reports[p]
		failed += report.Failed
		longest = max(longest, report.Slowest)
		t.logf("%s: %d of %d failed, longest wait %s", p.name, report.Failed, report.Sent, report.Slowest.Round(time.Millisecond))
		if report.Failed > 0 {
			t.logf("%s: first failure: %s", p.name, report.Failures[0])
		}
	}
	t.table.AddToTotal(t.row(a.name+", failed"), holt, failed)
	t.table.AddToWorst(t.row(a.name+", longest wait"), holt, longest, waitLimit)
}
