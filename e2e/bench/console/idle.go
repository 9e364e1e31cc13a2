package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/peers/work"
	"github.com/holt-project/holt/e2e/harness"
)

// idle runs two small clusters side by side, with and without history. Each of their five servers is a sample.
func (b *bench) idle(ctx context.Context) (err error) {
	if err := harness.RemoveLeftovers(ctx, "idle-"); err != nil {
		return err
	}
	var clusters [2]*harness.Cluster
	for column := range clusters {
		size := harness.Size{Servers: 5, Agents: 2, ServerFlags: map[string]string{"history": fmt.Sprint(column == with)}}
		if clusters[column], err = harness.Up(ctx, b.programs, fmt.Sprintf("idle-%d-%d", os.Getpid(), column), size, slog.New(slog.DiscardHandler)); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, clusters[column].Down(context.WithoutCancel(ctx))) }()
		if err := fill(ctx, clusters[column]); err != nil {
			return err
		}
	}
	rest := 150 * time.Second // has two samples of the metrics, a write of the changes, and a collection
	if b.Quick {
		rest = time.Second
	}
	harness.Sleep(ctx, rest/5)
	before, err := clusters[with].AwaitSameState(ctx)
	harness.Sleep(ctx, rest)
	after, errAfter := clusters[with].AwaitSameState(ctx)
	b.table.AddReading("history: writes of an idle cluster in "+rest.String(), with, figures.Count, float64(after.Revision-before.Revision))
	for column, c := range clusters {
		for _, server := range c.Servers() {
			rss, _, errMemory := figures.Memory(server.PID)
			b.table.Add("history: an idle server's memory, with 10 apps and 20 pods", column, figures.Bytes, float64(rss))
			err = errors.Join(err, errMemory)
		}
	}
	return errors.Join(err, errAfter)
}

func fill(ctx context.Context, c *harness.Cluster) error {
	config, err := c.Identity().ClientTLS()
	if err != nil {
		return err
	}
	client, err := work.NewClient(harness.URL(c.Servers()[0]), config)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := deploy(ctx, client, 10, 2); err != nil {
		return err
	}
	_, err = c.Kubectl(ctx, "rollout", "status", "deployments", "--timeout=3m")
	return err
}
