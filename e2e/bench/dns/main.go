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

const (
	// coreDNS has the plugins kubernetes and cache.
	coreDNS = "bin/coredns"
	// duration is the length of one measurement.
	duration = 2 * time.Second
)

func main() { harness.Main("dns", run) }

func run(ctx context.Context) error {
	var settings figures.Run
	if err := settings.Parse(flag.CommandLine, os.Args[1:]); err != nil {
		return err
	}
	b := &bench{table: &figures.Table{Name: "dns", Columns: []string{"Holt", "CoreDNS", "CoreDNS with cache"}}}
	err := settings.Measure(ctx, b.table, func(ctx context.Context) error { return b.measure(ctx, settings.Rounds) })
	return errors.Join(err, b.down())
}

func (b *bench) measure(ctx context.Context, rounds int) error {
	if err := b.up(ctx); err != nil {
		return err
	}
	for range rounds {
		for _, s := range b.servers {
			if err := b.load(ctx, s); err != nil {
				return fmt.Errorf("%s: %w", b.table.Columns[s.column], err)
			}
		}
	}
	for _, s := range b.servers {
		if s.column == cacheColumn { // a denial lasts for its TTL
			continue
		}
		if err := b.delays(ctx, s); err != nil {
			return err
		}
	}
	return nil
}
