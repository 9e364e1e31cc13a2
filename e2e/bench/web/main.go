package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

// holtColumn is the first of the table. The other columns follow servers.proxies.
const holtColumn = 0

var (
	settings figures.Run
	sites    = 1000 // hosts, each with a route and a certificate

	only    = flag.String("only", "", `measure only the loads whose name contains this text, or only the "cluster"`)
	profile = flag.String("cpuprofile", "", "file for a CPU profile of Holt's proxy")
	serve   = flag.String("serve", "", "be Holt's proxy for the certificates in this folder; the benchmark starts itself this way")
)

func main() { harness.Main("web", run) }

func run(ctx context.Context) error {
	if err := settings.Parse(flag.CommandLine, os.Args[1:]); err != nil {
		return err
	}
	if settings.Quick {
		sites = 50
	}
	if *serve != "" {
		return serveSites(ctx, *serve, flag.Arg(0), flag.Arg(1))
	}
	dir, err := os.MkdirTemp("", "holt-web-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := writeCertificates(dir); err != nil {
		return err
	}
	table := &figures.Table{Name: "web", Columns: []string{"Holt", "HAProxy", "nginx"}}
	return settings.Measure(ctx, table, func(ctx context.Context) (err error) {
		if *only != "cluster" {
			err = compare(ctx, dir, table)
		}
		if err == nil && (*only == "" || *only == "cluster") {
			err = measureCluster(ctx, dir, table)
		}
		return err
	})
}

// compare measures the proxies in turns.
func compare(ctx context.Context, dir string, table *figures.Table) error {
	s := &servers{dir: dir}
	defer s.stop()
	if err := s.start(ctx); err != nil {
		return err
	}
	weigh := func(row string) error {
		for i, p := range s.proxies {
			resident, _, err := figures.Memory(p.pid)
			if err != nil {
				return err
			}
			table.AddReading(row, i, figures.Bytes, float64(resident))
		}
		return nil
	}
	if err := weigh(fmt.Sprintf("memory of the proxy with %d sites", sites)); err != nil {
		return err
	}
	for _, load := range loads {
		for turn := 0; turn < settings.Rounds*len(s.proxies) && strings.Contains(load.name, *only); turn++ {
			i := (turn + turn/len(s.proxies)) % len(s.proxies) // each round begins with another proxy
			p := s.proxies[i]
			before, beforeErr := figures.CPU(p.pid)
			latencies, err := load.run(ctx, dir, p.addr)
			after, afterErr := figures.CPU(p.pid)
			if err == nil && len(latencies) == 0 {
				err = errors.New("no request was answered")
			}
			if err := errors.Join(beforeErr, err, afterErr); err != nil {
				return fmt.Errorf("%s, %s: %w", table.Columns[i], load.name, err)
			}
			requests := float64(len(latencies))
			table.Add(load.name+": requests a second", i, figures.Count, requests/window.Seconds())
			table.Add(load.name+": CPU time for each", i, figures.Seconds, (after-before).Seconds()/requests)
			// The first requests wait for the handshakes of all connections.
			table.AddP99(load.name+": latency, p99", i, latencies[len(latencies)/10:])
		}
	}
	return weigh("memory of the proxy after the load")
}
