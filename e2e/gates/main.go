package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"text/tabwriter"
)

// maxMinutes is how long a gate should take at most.
const maxMinutes = 30

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "gates:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("gates", flag.ContinueOnError)
	recordPath := flags.String("record", recordFile, "the file with the last pass of each gate")
	if err := flags.Parse(args); err != nil {
		return err
	}
	args = flags.Args()
	record := record(*recordPath)

	gates, err := readGates()
	if err != nil {
		return err
	}
	passes, err := record.read()
	if err != nil {
		return err
	}
	switch {
	case len(args) == 1 && args[0] == "show":
		return show(gates, passes, out)
	case len(args) == 1 && args[0] == "names":
		var names []string
		for _, g := range gates {
			names = append(names, g.name)
		}
		return json.NewEncoder(out).Encode(names)
	case len(args) == 1 && args[0] == "run":
		return runGates(ctx, record, gates, []gate{mostOverdue(gates, passes)}, out)
	case len(args) == 2 && args[0] == "run":
		selected, err := selectGates(gates, args[1])
		if err != nil {
			return err
		}
		return runGates(ctx, record, gates, selected, out)
	}
	return errors.New("usage: gates [-record FILE] show | names | run [NAME]")
}

func show(gates []gate, passes map[string]pass, out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "GATE\tLAST PASSED AT\tDATE\tCOMMITS AGO\tMINUTES")
	for _, g := range gates {
		p, passed := passes[g.name]
		if !passed {
			fmt.Fprintf(table, "%s\tnever\t-\t-\t-\n", g.name)
			continue
		}
		age := "unknown"
		if commits, err := commitsSince(p.commit); err == nil {
			age = strconv.Itoa(commits)
		}
		minutes := strconv.Itoa(p.minutes)
		if p.minutes > maxMinutes {
			minutes += " (too long: split it)"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", g.name, p.commit, p.date, age, minutes)
	}
	return table.Flush()
}
