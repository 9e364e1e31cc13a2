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
	services = flag.Int("services", 10000, "number of Services in the second half; 0 skips it")
	hosts    = flag.Int("hosts", 20, "number of agents that follow a pod's readiness; 0 skips it")
	rounds   = flag.Int("rounds", 9, "measurements of each figure")
	duration = flag.Duration("for", 300*time.Millisecond, "length of one measurement")
)

func main() {
	flag.Parse()
	if flag.NArg() != 0 || *rounds < 1 || *duration <= 0 {
		flag.Usage()
		os.Exit(2)
	}
	harness.Main("proxy", run)
}

func run(ctx context.Context) error {
	result := figures.Begin("go run ./e2e/bench/proxy", os.Args[1:]...)
	fmt.Println(result.Machine)
	table := &figures.Table{Name: "proxy", Header: []string{"work", "Services", "HAProxy", "Holt", "Holt / HAProxy", "Holt / Holt with 10"}}
	err := withCluster(ctx, 1, table, measureTraffic)
	if err == nil && *hosts > 0 {
		err = withCluster(ctx, *hosts, table, measureReadiness)
	}
	if err := errors.Join(err, table.Print(os.Stdout)); err != nil {
		return err
	}
	result.Tables = []figures.Table{*table}
	return result.Save(figures.Dir)
}
