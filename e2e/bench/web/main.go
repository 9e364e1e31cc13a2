package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

var (
	sites   = flag.Int("sites", 1000, "number of hosts, each with a route and a certificate")
	rounds  = flag.Int("rounds", 7, "measurements of each figure and proxy")
	seconds = flag.Int("seconds", 2, "length of one measurement with kept connections")
	only    = flag.String("only", "", `measure only the loads whose name contains this text, or only the "cluster"`)
	profile = flag.String("cpuprofile", "", "file for a CPU profile of Holt's proxy")
	serve   = flag.String("serve", "", "be Holt's proxy for the certificates in this folder; the benchmark starts itself this way")
)

func main() {
	flag.Parse()
	if *sites < 1 || *rounds < 1 || *seconds < 1 {
		fmt.Fprintln(os.Stderr, "-sites, -rounds and -seconds must be 1 or more")
		os.Exit(2)
	}
	harness.Main("web", run)
}

func run(ctx context.Context) error {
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
	result := figures.Begin("go run ./e2e/bench/web", os.Args[1:]...)
	fmt.Println(result.Machine)
	measure := func(wanted bool, take func(context.Context, string) (figures.Table, error)) error {
		if !wanted {
			return nil
		}
		table, err := take(ctx, dir)
		if err != nil {
			return err
		}
		result.Tables = append(result.Tables, table)
		return table.Print(os.Stdout)
	}
	err = errors.Join(measure(*only != "cluster", compare), measure(*only == "" || *only == "cluster", measureCluster))
	if err != nil || *only != "" {
		return err
	}
	return result.Save(figures.Dir)
}

// compare measures the proxies in turns, and reports the medians.
func compare(ctx context.Context, dir string) (figures.Table, error) {
	table := figures.Table{Name: "web", Header: []string{"figure", "Holt", "HAProxy", "nginx", "Holt/HAProxy"}}
	s := &servers{dir: dir}
	defer s.stop()
	if err := s.start(ctx); err != nil {
		return table, err
	}
	var names []string
	values := map[string]*[3][]float64{}
	note := func(name string, proxy int, value float64) {
		if values[name] == nil {
			names, values[name] = append(names, name), new([3][]float64)
		}
		values[name][proxy] = append(values[name][proxy], value)
	}
	noteMemory := func(name string) error {
		for i, p := range s.proxies {
			resident, _, err := figures.Memory(p.pid)
			if err != nil {
				return err
			}
			note(name, i, float64(resident)/(1<<20))
		}
		return nil
	}
	if err := noteMemory(fmt.Sprintf("memory with %d routes and certificates, MiB", *sites)); err != nil {
		return table, err
	}
	for _, load := range loads {
		for turn := 0; turn < *rounds*len(s.proxies) && strings.Contains(load.name, *only); turn++ {
			i := (turn + turn/len(s.proxies)) % len(s.proxies) // each round begins with another proxy
			p := s.proxies[i]
			before, beforeErr := figures.CPU(p.pid)
			got, err := load.run(ctx, dir, p.addr)
			after, afterErr := figures.CPU(p.pid)
			if err := errors.Join(beforeErr, err, afterErr); err != nil {
				return table, fmt.Errorf("%s, %s: %w", table.Header[1+i], load.name, err)
			}
			note(load.name+": requests a second", i, float64(got.requests)/got.elapsed.Seconds())
			note(load.name+": CPU for a request, µs", i, float64((after-before).Microseconds())/float64(got.requests))
			note(load.name+": p50, ms", i, milliseconds(got.p50))
			note(load.name+": p99, ms", i, milliseconds(got.p99))
		}
	}
	err := noteMemory("memory after the load, MiB")
	for _, name := range names {
		median := func(i int) float64 { return figures.Percentile(values[name][i], 50) }
		table.Rows = append(table.Rows, []string{name, number(median(0)), number(median(1)), number(median(2)), fmt.Sprintf("%.2f", median(0)/median(1))})
	}
	return table, err
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

func number(value float64) string {
	if value >= 100 {
		return fmt.Sprintf("%.0f", value)
	}
	return fmt.Sprintf("%.1f", value)
}
