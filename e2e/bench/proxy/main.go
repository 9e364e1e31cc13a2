package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

const fewServices = 10

var (
	services = flag.Int("services", 10000, "number of Services in the second cluster, more than 10")
	hosts    = flag.Int("hosts", 20, "number of agents that follow a pod's readiness; 0 skips it")
	rounds   = flag.Int("rounds", 21, "measurements of each figure")
	duration = flag.Duration("for", 200*time.Millisecond, "length of one measurement")
)

func main() {
	flag.Parse()
	if flag.NArg() != 0 || *services <= fewServices || *rounds < 1 || *duration <= 0 {
		flag.Usage()
		os.Exit(2)
	}
	harness.Main("proxy", run)
}

func run(ctx context.Context) error {
	result := figures.Begin("go run ./e2e/bench/proxy", os.Args[1:]...)
	fmt.Println(result.Machine)
	table := &figures.Table{Name: "proxy", Header: []string{"work", "HAProxy", "Holt", "Holt / HAProxy",
		fmt.Sprintf("with %d Services", *services), fmt.Sprintf("%d / %d Services", *services, fewServices)}}
	err := withNode(ctx, *services, func(ctx context.Context, many node) error {
		return withNode(ctx, fewServices, func(ctx context.Context, few node) error { return measureTraffic(ctx, few, many, table) })
	})
	if err == nil && *hosts > 0 {
		err = withCluster(ctx, "", *hosts, func(ctx context.Context, c *harness.Cluster) error { return measureReadiness(ctx, c, table) })
	}
	if err := errors.Join(err, table.Print(os.Stdout)); err != nil {
		return err
	}
	result.Tables = []figures.Table{*table}
	return result.Save(figures.Dir)
}
