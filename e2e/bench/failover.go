package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

// failovers are in an order in which no new leader delays an eviction.
var failovers = []struct {
	what string
	lose func(b *bench, ctx context.Context, run int) (time.Duration, error)
}{
	{"worker's power cut to its pods replaced and serving", func(b *bench, ctx context.Context, _ int) (time.Duration, error) {
		_, served, err := b.loseWorker(ctx)
		return served, err
	}},
	{"leader's power cut to first accepted write", func(b *bench, ctx context.Context, run int) (time.Duration, error) {
		return b.loseLeader(ctx, run, (*localcluster.Cluster).Kill)
	}},
	{"leader's process killed to first accepted write", func(b *bench, ctx context.Context, run int) (time.Duration, error) {
		return b.loseLeader(ctx, b.runs+run, (*localcluster.Cluster).KillProcess)
	}},
}

// compareFailovers starts a cluster of an earlier build too, and lets both clusters lose their hosts in turn.
func (b *bench) compareFailovers(ctx context.Context, binary string, result figures.Result, out io.Writer) (err error) {
	earlier := &bench{programs: b.programs, runs: b.runs, started: 1} // the count gives its cluster another name
	if earlier.programs.Holt, err = filepath.Abs(binary); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, earlier.down()) }()
	builds := [2]*bench{earlier, b}
	for _, build := range builds {
		if err := build.start(ctx); err != nil {
			return err
		}
		if err := build.cluster.API.Create(ctx, harness.Services, service()); err != nil {
			return err
		}
	}
	table := figures.Table{Name: "failover", Header: []string{"median (range)", filepath.Base(binary), "this build", "ratio"}}
	for _, f := range failovers {
		var took [2][]time.Duration
		for turn := range b.runs * len(builds) {
			i := turn % len(builds)
			time.Sleep(rand.N(time.Second)) // evictions fall on whole seconds, so runs would keep their phase
			d, err := f.lose(builds[i], ctx, turn/len(builds))
			if err != nil {
				return fmt.Errorf("%s, with %s: %w", f.what, builds[i].programs.Holt, err)
			}
			took[i] = append(took[i], d)
		}
		before, now := figures.Percentile(took[0], 50), figures.Percentile(took[1], 50)
		table.Rows = append(table.Rows, []string{f.what, withRange(before, took[0]), withRange(now, took[1]), fmt.Sprintf("%.2f", now.Seconds()/before.Seconds())})
	}
	result.Tables = []figures.Table{table}
	return errors.Join(table.Print(out), result.Save(figures.Dir))
}

func withRange(median time.Duration, all []time.Duration) string {
	return fmt.Sprintf("%s (%s to %s)", seconds(median), seconds(slices.Min(all)), seconds(slices.Max(all)))
}
