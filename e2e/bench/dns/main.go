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

var (
	rounds   = flag.Int("rounds", 3, "measurements of each figure and server")
	duration = flag.Duration("for", 2*time.Second, "length of one measurement")
	coreDNS  = flag.String("coredns", "bin/coredns", "CoreDNS with the plugins kubernetes and cache")
)

func main() {
	flag.Parse()
	if flag.NArg() != 0 || *rounds < 1 || *duration <= 0 {
		fmt.Fprintln(os.Stderr, "usage: dns [-rounds N] [-for DURATION] [-coredns FILE]")
		os.Exit(2)
	}
	harness.Main("dns", run)
}

func run(ctx context.Context) (err error) {
	result := figures.Begin("go run ./e2e/bench/dns", os.Args[1:]...)
	b := &bench{}
	defer func() { err = errors.Join(err, b.down()) }()
	if err := b.up(ctx); err != nil {
		return err
	}
	table := figures.Table{Name: "dns", Header: []string{"figure"}, Rows: [][]string{
		{"answers a second, on one core"}, {"answers for one second of CPU time"},
		{"latency at 10,000 queries a second, p50, µs"}, {"latency at 10,000 queries a second, p99, µs"},
		{"create of a Service to its record, p50, ms"}, {"create of a Service to its record, p99, ms"},
	}}
	values := make([][len(loadFigures{})][]float64, len(b.servers))
	for range *rounds {
		for s, server := range b.servers {
			got, err := b.load(ctx, server)
			if err != nil {
				return fmt.Errorf("%s: %w", server.name, err)
			}
			for row, value := range got {
				values[s][row] = append(values[s][row], value)
			}
		}
	}
	for s, server := range b.servers {
		var column []string
		for _, row := range values[s] {
			column = append(column, fmt.Sprintf("%.0f", figures.Percentile(row, 50)))
		}
		if !server.caches {
			delays, err := b.delays(ctx, server)
			if err != nil {
				return fmt.Errorf("%s: %w", server.name, err)
			}
			column = append(column, fmt.Sprintf("%.1f", figures.Percentile(delays, 50)), fmt.Sprintf("%.1f", figures.Percentile(delays, 99)))
		}
		table.Header = append(table.Header, server.name)
		for row, cell := range column {
			table.Rows[row] = append(table.Rows[row], cell)
		}
	}
	result.Tables = []figures.Table{table}
	return errors.Join(table.Print(os.Stdout), result.Save(figures.Dir))
}
