package cli

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/terminal"
)

// logPrinter prints a stream of holtapi.LogBatch. Errors from writing to out are reported when it is flushed.
type logPrinter struct {
	out        *bufio.Writer
	notes      io.Writer
	timestamps bool
	asJSON     bool // one holtapi.LogLine on each line
	previous   holtapi.LogLine
}

// copy prints the batches in body until the last one. A stream that stops before that, or that is marked as incomplete, is an
// error. p.print only writes to a buffer, so its write errors are returned by Flush. A note that cannot be printed is ignored.
func (p *logPrinter) copy(body io.Reader) error {
	decoder := json.NewDecoder(body)
	for {
		var batch holtapi.LogBatch
		if err := decoder.Decode(&batch); err != nil {
			return fmt.Errorf("the log stream was interrupted: %w; run the command again", err)
		}
		if batch.Failed {
			return errors.New(terminal.Plain(strings.Join(batch.Notes, "; ")))
		}
		for _, line := range batch.Lines {
			if !p.asJSON {
				p.print(line, batch.Several)
			} else if err := terminal.WriteJSON(p.out, line, ""); err != nil {
				return err
			}
		}
		if err := p.out.Flush(); err != nil {
			return err
		}
		if batch.Incomplete {
			return errors.New("the output is incomplete; the notes above say what was left out")
		}
		if batch.Last {
			return nil
		}
		for _, note := range batch.Notes {
			fmt.Fprintln(p.notes, "note:", terminal.Plain(note))
		}
	}
}

// print prints one line. It joins the pieces of a long line, unless another container's line comes between them.
func (p *logPrinter) print(line holtapi.LogLine, showSource bool) {
	continues := p.previous.Partial && p.previous.Pod == line.Pod && p.previous.Container == line.Container
	if p.previous.Partial && !continues {
		fmt.Fprintln(p.out)
	}
	if showSource && !continues {
		fmt.Fprintf(p.out, "[%s] ", terminal.Plain(line.Pod+"/"+line.Container))
	}
	if p.timestamps && !continues {
		fmt.Fprint(p.out, line.Time.UTC().Format("2006-01-02T15:04:05.000000000Z "))
	}
	fmt.Fprint(p.out, terminal.Plain(strings.TrimSuffix(line.Text, "\r")))
	p.previous = line
	if !line.Partial {
		fmt.Fprintln(p.out)
	}
}
