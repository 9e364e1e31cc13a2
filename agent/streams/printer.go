package streams

import (
	"bufio"
	"errors"
	"time"

	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// errLimit ends a log that has reached limitBytes.
var errLimit = errors.New("limitBytes reached")

// printer turns records into what the client asked for.
type printer struct {
	to      *bufio.Writer
	flush   func() error
	o       options
	skip    int64 // lines still to leave out
	midLine bool  // the last record was a partial line
	// read counts the container's output in the records so far. Output before from is left out.
	read, from protocol.Offsets
}

// print prints one line of the file. It skips a malformed line, and prints one whose time is invalid regardless of the
// since option.
func (p *printer) print(line []byte) error {
	r, ok := crilog.Parse(line)
	if !ok {
		return nil
	}
	isNew := p.advance(r) // counts the record, even if it is filtered out below
	isOtherStream := p.o.stream != "" && p.o.stream != string(r.Stream)
	if !isNew || isOtherStream {
		return nil
	}
	if p.skip > 0 {
		if r.Full {
			p.skip--
		}
		return nil
	}
	if !p.o.since.IsZero() {
		if when, err := time.Parse(time.RFC3339Nano, string(r.Time)); err == nil && when.Before(p.o.since) {
			return nil
		}
	}
	if p.o.timestamps && !p.midLine {
		if err := p.write(r.Time); err != nil {
			return err
		}
		if err := p.write([]byte(" ")); err != nil {
			return err
		}
	}
	if err := p.write(r.Text); err != nil {
		return err
	}
	p.midLine = !r.Full
	if p.midLine {
		return nil
	}
	return p.write([]byte("\n"))
}

// advance counts a record, and reports whether it lies after p.from.
func (p *printer) advance(r crilog.Record) bool {
	read := &p.read.Stdout
	from := p.from.Stdout
	if string(r.Stream) == "stderr" {
		read = &p.read.Stderr
		from = p.from.Stderr
	}
	*read += int64(len(r.Text))
	if r.Full {
		*read++
	}
	return *read > from
}

// write writes up to the limit. Once the limit is reached, it flushes and returns errLimit.
func (p *printer) write(text []byte) error {
	if p.o.limit < 0 {
		_, err := p.to.Write(text)
		return err
	}
	n := min(int64(len(text)), p.o.limit)
	p.o.limit -= n
	if _, err := p.to.Write(text[:n]); err != nil {
		return err
	}
	if n < int64(len(text)) || p.o.limit == 0 {
		if err := p.end(); err != nil {
			return err
		}
		return errLimit
	}
	return nil
}

// end flushes the printed output to the client. Printing may continue afterwards.
func (p *printer) end() error {
	if err := p.to.Flush(); err != nil {
		return err
	}
	return p.flush()
}
