package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

// The sides are the columns of the table.
const (
	ours = iota
	theirs
)

// peersDir holds the programs of Kubernetes.
const peersDir = "bin/peers"

var errUsage = errors.New("usage: peers [-rounds N] [-quick] [-only NAMES] [-side ours|theirs] single|triple|custom|hollow|rollout|scale")

// options are the command's.
type options struct {
	figures.Run
	shape
	plans []plan
	sides []int // in the order of each round
	holt  string
}

// shape is how much is done.
type shape struct {
	warmUp, window, settle           time.Duration
	pods, definitions, customObjects int64
	nodeDivisor                      int
}

var (
	usual = shape{
		warmUp: 500 * time.Millisecond, window: 2 * time.Second, settle: 5 * time.Second,
		pods: 5000, definitions: 100, customObjects: 2000, nodeDivisor: 1,
	}
	quick = shape{
		warmUp: 200 * time.Millisecond, window: 800 * time.Millisecond, settle: time.Second,
		pods: 500, definitions: 5, customObjects: 200, nodeDivisor: 10,
	}
)

func main() {
	// Less often than usual, as what the client collects is taken from the servers' cores.
	debug.SetGCPercent(400)
	harness.Main("peers", run)
}

// parse reads the command line; errors tell how to use it.
func parse(args []string) (o options, err error) {
	flags := flag.NewFlagSet("peers", flag.ExitOnError)
	only := flags.String("only", "", "measure only these parts of the table, separated by commas")
	side := flags.String("side", "", "measure only theirs or only ours, to tune it")
	flags.StringVar(&o.holt, "holt", "bin/holt", "Holt's binary")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	o.shape = usual
	if o.Quick {
		o.shape = quick
	}
	o.sides = map[string][]int{"": {theirs, ours}, "theirs": {theirs}, "ours": {ours}}[*side]
	if flags.NArg() != 1 || o.sides == nil {
		return o, errUsage
	}
	o.plans, err = selectPlans(flags.Arg(0), strings.Fields(strings.ReplaceAll(*only, ",", " ")))
	if err == nil && o.plans[0].alone && *side == "" {
		o.sides = []int{ours}
	}
	return o, err
}

func run(ctx context.Context) (err error) {
	o, err := parse(os.Args[1:])
	if err != nil {
		return err
	}
	for _, s := range o.sides {
		if _, err := os.Stat([]string{ours: o.holt, theirs: peersDir}[s]); err != nil {
			return fmt.Errorf("%w; build it with: make build peers", err)
		}
	}
	dir, err := workFolder("bin")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	table := &figures.Table{Name: "peers-" + o.plans[0].table, Columns: []string{ours: "Holt", theirs: "Kubernetes"}}
	if !slices.Contains(o.sides, theirs) {
		table.Columns = table.Columns[:theirs]
	}
	return o.Measure(ctx, table, func(ctx context.Context) error { return o.allRounds(ctx, table, dir) })
}

// allRounds visits the sides in turn.
func (o options) allRounds(ctx context.Context, table *figures.Table, dir string) error {
	begun := time.Now()
	for round := range o.Rounds {
		for _, p := range o.plans {
			for _, s := range o.sides {
				what := fmt.Sprintf("round %d of %s", round+1, table.Columns[s])
				fmt.Fprintf(os.Stderr, "%6.1fs  %s\n", time.Since(begun).Seconds(), what)
				v := &visit{options: o, table: table, side: s}
				if err := v.follow(ctx, p, dir); err != nil {
					return fmt.Errorf("%s: %w", what, err)
				}
			}
		}
	}
	for _, row := range table.Rows {
		row.Reading = o.plans[0].readings
	}
	return nil
}

// workFolder makes a folder below dir, where a sync has to reach a disk.
func workFolder(dir string) (string, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return "", fmt.Errorf("%s: %w", dir, err)
	}
	if fs.Type == unix.TMPFS_MAGIC {
		return "", fmt.Errorf("%s is in memory, where a sync costs nothing: move the checkout to a disk", dir)
	}
	made, err := os.MkdirTemp(dir, "bench-peers-")
	if err != nil {
		return "", err
	}
	return filepath.Abs(made)
}
