package sitecheck

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/collector"
)

const (
	// window is how long the visitors' requests are counted. In that time, the proxies also learn of the caller's last changes.
	window = 300 * time.Millisecond
	// maxWindow gives up on the visitors if the nodes answer slowly.
	maxWindow = time.Second
	// batchSize is how many of Holt's own requests a path gets at once. No batch begins after sendingTime.
	batchSize   = 4
	sendingTime = 500 * time.Millisecond
)

// Source counts the visitors' requests, and sends Holt's own. Package collector documents it.
type Source interface {
	CountVisitors(ctx context.Context, namespace string, window time.Duration) map[nodestats.Target]nodestats.Traffic
	CurrentTraffic(ctx context.Context, namespace string) collector.TrafficRound
	Check(ctx context.Context, check nodestats.Check) ([]nodestats.CheckResult, error)
}

// measurement collects the answer to one request.
type measurement struct {
	source Source
	paths  map[nodestats.Target]holtapi.CheckedPath
}

func (m *measurement) countVisitors(ctx context.Context, namespace string) {
	ctx, stop := context.WithTimeout(ctx, maxWindow)
	defer stop()
	for target, traffic := range m.source.CountVisitors(ctx, namespace, window) {
		m.add(holtapi.CheckedPath{Target: target, Visitors: guard.TallyOf(traffic), Outcomes: traffic.Outcomes})
	}
}

// sendRequests repeats a check up to count times.
func (m *measurement) sendRequests(ctx context.Context, check nodestats.Check, count int) error {
	began := time.Now()
	for sent := 0; sent < count && time.Since(began) < sendingTime; sent += batchSize {
		batch := make([][]nodestats.CheckResult, min(batchSize, count-sent))
		var group errgroup.Group
		for i := range batch {
			group.Go(func() (err error) {
				batch[i], err = m.source.Check(ctx, check)
				return err
			})
		}
		err := group.Wait()
		for _, result := range slices.Concat(batch...) {
			path := holtapi.CheckedPath{Target: result.Target, Own: guard.TallyOfOne(result.Outcome)}
			if result.Outcome != "" {
				path.Outcomes = nodestats.Outcomes{result.Outcome: 1}
			}
			m.add(path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *measurement) add(more holtapi.CheckedPath) {
	if more.Own.Total+more.Visitors.Total > 0 {
		m.paths[more.Target] = more.Plus(m.paths[more.Target])
	}
}

func (m *measurement) sorted() []holtapi.CheckedPath {
	return slices.SortedFunc(maps.Values(m.paths), func(a, b holtapi.CheckedPath) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Name, b.Name))
	})
}
