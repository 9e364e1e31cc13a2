package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

// patience bounds everything that is measured.
const patience = 2 * time.Minute

// holt is the first column, and in most tables the only one.
const holt = 0

// bench is one run of the command.
type bench struct {
	figures.Run
	table    *figures.Table
	programs harness.Programs
	// cluster is the one that most figures are taken from; nil until it is needed.
	cluster *harness.Cluster
	started int // clusters so far
}

// measures are in the order in which they do least harm to each other. A new leader would delay the eviction of a node's pods.
var measures = []struct {
	name    string
	measure func(*bench, context.Context) error
	asked   bool // measured only when it is asked for: it takes minutes
}{
	{"up", (*bench).up, false},
	{"pod", (*bench).pod, false},
	{"burst", (*bench).burst, false},
	{"streams", (*bench).streams, false},
	{"scale", (*bench).scale, true},
	{"node", (*bench).node, false},
	{"leader", (*bench).leader, false},
}

func main() { harness.Main("cluster", run) }

func run(ctx context.Context) (err error) {
	var names []string
	for _, m := range measures {
		names = append(names, m.name)
	}
	b := &bench{Run: figures.Run{Rounds: 7}, table: &figures.Table{Name: "cluster", Columns: []string{"Holt"}}}
	only := flag.String("only", "", "measure only this: "+strings.Join(names, ", "))
	if err := b.Parse(flag.CommandLine, os.Args[1:]); err != nil {
		return err
	}
	other := map[string]func(context.Context) error{
		"idle": b.idle, "sleep": b.sleep, "surge": b.surge, "volumes": b.volumes, "sized": b.sized, "push": b.push, "kubernetes": b.kubernetes,
	}[flag.Arg(0)]
	if flag.NArg() > 0 && (other == nil || flag.NArg() > 1 || *only != "") || *only != "" && !slices.Contains(names, *only) {
		return fmt.Errorf("usage: cluster [-rounds N] [-quick] [-only %s | idle | sleep | surge | volumes | sized | push | kubernetes]", strings.Join(names, "|"))
	}
	if b.programs, err = harness.FindPrograms(); err != nil {
		return err
	}
	if turn := os.Getenv(turnVariable); turn != "" {
		return b.takeTurn(ctx, turn)
	}
	defer func() { err = errors.Join(err, b.down()) }()
	if other != nil {
		return b.otherTable(ctx, flag.Arg(0), other)
	}
	return b.Measure(ctx, b.table, func(ctx context.Context) error {
		for _, m := range measures {
			if *only != m.name && (*only != "" || m.asked) {
				continue
			}
			if err := m.measure(b, ctx); err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
		}
		return nil
	})
}

// otherTable measures the table cluster-NAME. Its measure may add images, so it gets a copy of their folder.
func (b *bench) otherTable(ctx context.Context, name string, measure func(context.Context) error) (err error) {
	images, err := os.MkdirTemp("", "holt-bench-images-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(images)) }()
	if err := os.CopyFS(images, os.DirFS(b.programs.Images)); err != nil {
		return err
	}
	b.programs.Images = images
	b.table.Name = "cluster-" + name
	return b.Measure(ctx, b.table, measure)
}

// rest leaves the cluster alone, for a tenth of the time in a quick run.
func (b *bench) rest(ctx context.Context, d time.Duration) error {
	if b.Quick {
		d /= 10
	}
	harness.Sleep(ctx, d)
	return ctx.Err()
}

// start starts a cluster and keeps it for what is measured next.
func (b *bench) start(ctx context.Context) error {
	b.started++
	name := fmt.Sprintf("bench-%d-%d", os.Getpid(), b.started)
	var err error
	b.cluster, err = harness.Up(ctx, b.programs, name, harness.Size{Servers: 3, Agents: 2}, nil)
	return err
}

// running starts a cluster unless there is one.
func (b *bench) running(ctx context.Context) error {
	if b.cluster != nil {
		return nil
	}
	return b.start(ctx)
}

// down removes the cluster, if there is one, also after an interrupt.
func (b *bench) down() error {
	if b.cluster == nil {
		return nil
	}
	c := b.cluster
	b.cluster = nil
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return c.Down(ctx)
}
