package clusterstatus

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/terminal"
)

const (
	watchInterval = 2 * time.Second
	clearScreen   = "\x1b[H\x1b[2J"
)

// Display prints reports.
type Display struct {
	Out, Err  io.Writer
	JSON, All bool
	// Watch repeats the report until the context ends, even while no server responds. JSON then has a line for each report.
	Watch bool
	// Terminal makes each report of a watch replace the last one.
	Terminal bool
}

// Run prints what fetch returns. With Watch, it prints a failed fetch and tries again, so it stops only when ctx is done or
// the report cannot be printed.
// A failure to clear the screen or to write to d.Err is ignored.
func (d Display) Run(ctx context.Context, fetch func(context.Context) (*holtapi.Overview, error)) error {
	for {
		r, err := fetch(ctx)
		switch {
		case !d.Watch && err != nil:
			return err
		case !d.Watch:
			return d.print(r)
		case ctx.Err() != nil:
			return nil
		case d.Terminal && !d.JSON:
			fmt.Fprint(terminal.Unfiltered(d.Out), clearScreen)
		}
		if err != nil {
			fmt.Fprintln(d.Err, "holt:", err)
		} else if err := d.print(r); err != nil {
			return err
		}
		if !sleep.For(ctx, watchInterval) {
			return nil
		}
	}
}

func (d Display) print(r *holtapi.Overview) error {
	if d.JSON {
		indent := "  "
		if d.Watch {
			indent = ""
		}
		return terminal.WriteJSON(d.Out, r, indent)
	}
	text := Text(r, d.All)
	if d.Watch && !d.Terminal {
		text += "\n"
	}
	_, err := io.WriteString(d.Out, text)
	return err
}
