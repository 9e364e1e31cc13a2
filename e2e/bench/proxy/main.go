package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

const fewServices = 10

// The columns of the table.
const (
	holtColumn = iota
	haproxyColumn
	manyColumn
)

var (
	settings = figures.Run{Rounds: 9}
	services = 10000                  // in the second cluster
	hosts    = 20                     // agents that follow a pod's readiness
	duration = 500 * time.Millisecond // of one measurement
)

func main() { harness.Main("proxy", run) }

func run(ctx context.Context) error {
	if err := settings.Parse(flag.CommandLine, os.Args[1:]); err != nil {
		return err
	}
	if settings.Quick {
		services = 100
		hosts = 2
	}
	table := &figures.Table{Name: "proxy", Columns: []string{"Holt", "HAProxy", fmt.Sprintf("Holt with %d Services", services)}}
	return settings.Measure(ctx, table, func(ctx context.Context) error {
		err := withNode(ctx, services, func(ctx context.Context, many node) error {
			return withNode(ctx, fewServices, func(ctx context.Context, few node) error {
				return measureTraffic(ctx, few, many, table)
			})
		})
		if err != nil {
			return err
		}
		return withCluster(ctx, "", hosts, func(ctx context.Context, c *harness.Cluster) error {
			return measureReadiness(ctx, c, table)
		})
	})
}
