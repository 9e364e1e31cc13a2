package figures

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
)

// Run holds the flags that every benchmark has.
type Run struct {
	Rounds int
	// Quick asks for the smallest form of the benchmark, which only shows that it works.
	Quick bool
	// partial is set by any other flag. Such a run must not replace the published table.
	partial bool
	args    []string // for make bench
}

// Parse adds -rounds and -quick to the benchmark's own flags, and reads them all. Rounds may hold a default above five.
func (r *Run) Parse(flags *flag.FlagSet, args []string) error {
	flags.IntVar(&r.Rounds, "rounds", max(r.Rounds, minForMedian), "how often each figure is measured")
	flags.BoolVar(&r.Quick, "quick", false, "one short round, for development; make figures refuses its result")
	if err := flags.Parse(args); err != nil {
		return err
	}
	flags.Visit(func(f *flag.Flag) {
		if f.Name == "rounds" {
			r.args = []string{"BENCH=-rounds=" + f.Value.String()}
		} else if f.Name != "quick" {
			r.partial = true
		}
	})
	if r.Quick {
		r.Rounds = 1
	}
	if r.Rounds < 1 {
		return errors.New("-rounds must be 1 or more")
	}
	return nil
}

func command(table string) string { return "make bench TABLES=" + table }

// Measure waits for a quiet machine, lets fill add the samples, and prints and saves the table. A failure is saved as a
// row, so an older result is not published in its place. A full run also fails if make figures would refuse its result.
func (r Run) Measure(ctx context.Context, table *Table, fill func(context.Context) error) error {
	result := Begin(command(table.Name), r.args...)
	result.Table = table
	result.Quick = r.Quick
	fmt.Printf("%s on %s\n", table.Name, result.Machine)
	if !r.Quick && !r.partial {
		var err error
		if result.Busy, err = awaitQuiet(ctx); err != nil {
			return err
		}
		if result.Busy > maxBusy {
			fmt.Fprintf(os.Stderr, "The machine is %.0f %% busy, so make figures will refuse this run.\n", 100*result.Busy)
		}
	}
	failure := fill(ctx)
	if err := errors.Join(table.Print(os.Stdout), ctx.Err()); err != nil || r.partial {
		return errors.Join(failure, err)
	}
	if failure != nil {
		table.AddError("the run", failure)
	}
	if err := errors.Join(failure, result.Save(Dir)); err != nil || r.Quick {
		return err
	}
	return result.Check()
}
