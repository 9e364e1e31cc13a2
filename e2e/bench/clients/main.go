package main

import (
	"cmp"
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
	"github.com/holt-project/holt/internal/localcluster"
)

const (
	// waitLimit bounds every wait that is measured. It is longer than the 30 s for which Holt may hold a client.
	waitLimit = 35 * time.Second
	// setupTimeout bounds the waits between the measurements.
	setupTimeout = 2 * time.Minute

	clusterPrefix = "clients-"
	// holt is the table's only column.
	holt = 0
)

// event is something that happens to the app while its clients are working.
type event struct {
	// name is for the flag -events, and title begins the names of the event's rows.
	name, title string
	// patch changes the app's Deployment for this event.
	patch   string
	measure func(*trial, context.Context) error
}

var events = []event{
	{"power-cut", "power cut", threeReplicas, (*trial).powerCuts},
	{"freeze", "frozen node", threeReplicas, (*trial).freezes},
	{"drain", "drain of the only replica", oneReplica, (*trial).drains},
	{"recreate", "Recreate update", oneRecreatedReplica, (*trial).updates},
	{"short-outage", "outage of 15 s", threeReplicasWithFiles, outagesOf(15 * time.Second)},
	{"long-outage", "outage of 2 minutes", threeReplicasWithFiles, outagesOf(2 * time.Minute)},
	{"slow-links", "100 ms of delay and 1 % loss", threeReplicas, (*trial).slowLinks},
}

// bench is one run of the command.
type bench struct {
	figures.Run
	cuts     int
	programs harness.Programs
	table    *figures.Table
}

// trial is the measurement of one event on its cluster.
type trial struct {
	*bench
	title   string
	cluster *harness.Cluster
	app     app
}

func main() { harness.Main("clients", run) }

func run(ctx context.Context) error {
	b := &bench{table: &figures.Table{Name: "clients", Columns: []string{"Holt"}}}
	flag.IntVar(&b.cuts, "cuts", 30, "the number of power cuts")
	only := flag.String("events", "", "measure only these events, with commas between them: "+strings.Join(eventNames(), ", "))
	binary := flag.String("binary", "", "measure this holt binary, such as an older release, instead of bin/holt")
	if err := b.Parse(flag.CommandLine, os.Args[1:]); err != nil {
		return err
	}
	if flag.NArg() > 0 || b.cuts < 1 {
		return errors.New("usage: clients [-rounds N] [-cuts N] [-quick] [-events NAME,...] [-binary FILE]")
	}
	if b.Quick {
		b.cuts = 1
	}
	selected, err := selectEvents(*only)
	if err != nil {
		return err
	}
	if b.programs, err = harness.FindPrograms(); err != nil {
		return err
	}
	b.programs.Holt = cmp.Or(*binary, b.programs.Holt)
	if err := harness.RemoveLeftovers(ctx, clusterPrefix); err != nil {
		return err
	}
	return b.Measure(ctx, b.table, func(ctx context.Context) (failures error) {
		for _, e := range selected {
			if err := b.measure(ctx, e); err != nil {
				failures = errors.Join(failures, fmt.Errorf("%s: %w", e.name, err))
			}
			if ctx.Err() != nil {
				break
			}
		}
		return failures
	})
}

func eventNames() (names []string) {
	for _, e := range events {
		names = append(names, e.name)
	}
	return names
}

// selectEvents takes names with commas between them, or "" for all events.
func selectEvents(only string) (selected []event, err error) {
	if only == "" {
		return events, nil
	}
	for name := range strings.SplitSeq(only, ",") {
		i := slices.Index(eventNames(), name)
		if i < 0 {
			return nil, fmt.Errorf("no event is called %q; use any of: %s", name, strings.Join(eventNames(), ", "))
		}
		selected = append(selected, events[i])
	}
	return selected, nil
}

// measure gives an event a new cluster with the app.
func (b *bench) measure(ctx context.Context, e event) (err error) {
	name := fmt.Sprint(clusterPrefix, os.Getpid())
	cluster, err := harness.Up(ctx, b.programs, name, harness.Size{Servers: 3, Agents: 3}, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Down(context.WithoutCancel(ctx))) }()
	t := &trial{bench: b, title: e.title, cluster: cluster, app: app{cluster: cluster, entry: cluster.Agents()[0]}}
	if err := t.app.deploy(ctx, e.patch); err != nil {
		return err
	}
	return e.measure(t, ctx)
}

// victim takes turns among the nodes through which no client enters.
func (t *trial) victim(round int) localcluster.Host { return t.cluster.Agents()[1+round%2] }

func (t *trial) row(name string) string { return t.title + ": " + name }

// logf prints a detail that the table sums up.
func (t *trial) logf(format string, args ...any) {
	fmt.Println(time.Now().Format(time.TimeOnly), t.row(fmt.Sprintf(format, args...)))
}
