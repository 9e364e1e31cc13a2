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
	"syscall"
)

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

	c, err := readCatalog()
	if err != nil {
		return err
	}
	passes, err := record.read()
	if err != nil {
		return err
	}
	switch {
	case len(args) == 1 && args[0] == "show":
		return show(c, passes, out)
	case len(args) == 1 && args[0] == "names":
		var names []string
		for _, g := range c.gates {
			names = append(names, g.name)
		}
		return json.NewEncoder(out).Encode(names)
	case len(args) == 1 && args[0] == "run":
		return runGates(ctx, record, c.gates, []gate{mostOverdue(c.gates, passes)}, out)
	case len(args) == 2 && args[0] == "run":
		selected, err := c.find(args[1])
		if err != nil {
			return err
		}
		return runGates(ctx, record, c.gates, selected, out)
	}
	return errors.New("usage: gates [-record FILE] show | names | run [NAME]")
}
