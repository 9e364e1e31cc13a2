package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	starts   = 201
	clusters = 3
	// idle is how long a cluster is left alone before its memory is read.
	idle = 10 * time.Second
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: footprint EARLIER-BINARY")
		os.Exit(2)
	}
	harness.Main("footprint", run)
}

// A measure notes one value of each of its rows.
type measure func(ctx context.Context, p harness.Programs, note func(row string, value float64)) error

func run(ctx context.Context) error {
	result := figures.Begin("go run ./e2e/bench/footprint", os.Args[1:]...)
	programs, err := harness.FindPrograms()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "holt-footprint-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	builds := [2]harness.Programs{programs, programs}
	for i, binary := range []string{os.Args[1], programs.Holt} {
		builds[i].Holt = filepath.Join(dir, fmt.Sprint("holt-", i))
		if err := copyBinary(builds[i].Holt, binary); err != nil {
			return err
		}
	}
	table := figures.Table{Name: "footprint", Header: []string{"figure", filepath.Base(os.Args[1]), "this build", "difference"}}
	for _, m := range []struct {
		rounds int
		measure
	}{{starts, help}, {clusters, idleMemory}} {
		rows, err := compare(ctx, builds, m.rounds, m.measure)
		if err != nil {
			return err
		}
		table.Rows = append(table.Rows, rows...)
	}
	result.Tables = []figures.Table{table}
	return errors.Join(table.Print(os.Stdout), result.Save(figures.Dir))
}

// copyBinary gives both builds the same history in the page cache. How a file got there decides how many of its pages the
// kernel maps at once.
func copyBinary(to, from string) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o755)
}

// compare lets the builds take turns, and returns rows of medians.
func compare(ctx context.Context, builds [2]harness.Programs, rounds int, m measure) (rows [][]string, err error) {
	var names []string
	values := map[string]*[2][]float64{}
	for turn := range rounds * len(builds) {
		i := turn % len(builds)
		err := m(ctx, builds[i], func(row string, value float64) {
			if values[row] == nil {
				names, values[row] = append(names, row), new([2][]float64)
			}
			values[row][i] = append(values[row][i], value)
		})
		if err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		earlier, now := figures.Percentile(values[name][0], 50), figures.Percentile(values[name][1], 50)
		rows = append(rows, []string{name, fmt.Sprintf("%.1f", earlier), fmt.Sprintf("%.1f", now), fmt.Sprintf("%+.1f", now-earlier)})
	}
	return rows, nil
}

func help(ctx context.Context, p harness.Programs, note func(string, float64)) error {
	begun := time.Now()
	err := exec.CommandContext(ctx, p.Holt, "--help").Run()
	note("holt --help, ms", time.Since(begun).Seconds()*1000)
	return err
}

func idleMemory(ctx context.Context, p harness.Programs, note func(string, float64)) (err error) {
	c, err := harness.Up(ctx, p, fmt.Sprint("footprint-", os.Getpid()), harness.Size{Servers: 1, Agents: 1}, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Down(context.WithoutCancel(ctx))) }()
	select {
	case <-time.After(idle):
	case <-ctx.Done():
		return ctx.Err()
	}
	hosts, err := c.Local.Hosts(ctx)
	if err != nil {
		return err
	}
	for _, h := range hosts {
		resident, _, residentErr := figures.Memory(h.PID)
		anonymous, err := figures.Anonymous(h.PID)
		if err := errors.Join(residentErr, err); err != nil {
			return err
		}
		note(fmt.Sprintf("idle %s, resident, MB", h.Role), float64(resident)/1e6)
		note(fmt.Sprintf("idle %s, anonymous, MB", h.Role), float64(anonymous)/1e6)
	}
	return nil
}
