package logstore

import (
	"bufio"
	"context"
	"errors"
	"io"
	"iter"
	"os"
	"strings"
	"time"

	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// Dump returns the whole logs of living and deleted pods, merged by time. It opens all files first, so it returns the logs as
// they were then, even if they are rotated or removed meanwhile. The last entry has End set, unless ctx was canceled.
func (s *Store) Dump(ctx context.Context, request podlogs.Read) iter.Seq[podlogs.Entry] {
	return func(yield func(podlogs.Entry) bool) {
		var containers []func() (podlogs.Entry, bool)
		for i, source := range request.Sources {
			logs, err := s.open(source.ID, request.NotBefore)
			if errors.Is(err, os.ErrNotExist) {
				continue
			}
			if err != nil {
				if !yield(podlogs.Entry{Line: podlogs.Line{Source: i}, Error: err.Error()}) {
					return
				}
				continue
			}
			defer logs.close()
			for name, parts := range logs.containers {
				if request.Container == "" || request.Container == name {
					f := &forwardReader{template: podlogs.Line{Source: i, Container: name}, since: source.Since, until: request.Until, parts: parts}
					containers = append(containers, func() (podlogs.Entry, bool) { return f.next(ctx) })
				}
			}
		}
		for entry := range podlogs.Merge(containers) {
			if !yield(entry) {
				return
			}
		}
		if ctx.Err() == nil {
			yield(podlogs.Entry{End: true})
		}
	}
}

// forwardReader reads one container's log from its start.
type forwardReader struct {
	template     podlogs.Line
	since, until time.Time
	parts        []part        // those that are not opened yet, the newest first
	in           *bufio.Reader // nil between two parts
}

// next returns the next line in the time range. If a file cannot be read, it returns the error, and goes on with the next file.
func (f *forwardReader) next(ctx context.Context) (podlogs.Entry, bool) {
	for ctx.Err() == nil && (f.in != nil || f.openNext()) {
		raw, err := nextRecord(f.in)
		if err != nil {
			f.in = nil
			if errors.Is(err, io.EOF) {
				continue
			}
			return podlogs.Entry{Line: f.template, Error: err.Error()}, true
		}
		line := f.template
		record, ok := crilog.Parse(raw)
		if !ok || line.Time.UnmarshalText(record.Time) != nil {
			continue
		}
		tooNew := !f.until.IsZero() && line.Time.After(f.until)
		if line.Time.Before(f.since) || tooNew {
			continue
		}
		line.Text = strings.ToValidUTF8(string(record.Text), "\uFFFD")
		line.Partial = !record.Full
		return podlogs.Entry{Line: line}, true
	}
	return podlogs.Entry{}, false
}

func (f *forwardReader) openNext() bool {
	if len(f.parts) == 0 {
		return false
	}
	oldest := f.parts[len(f.parts)-1]
	f.parts = f.parts[:len(f.parts)-1]
	f.in = bufio.NewReaderSize(oldest, int(min(oldest.Size(), crilog.MaxRecord))+1)
	return true
}

// nextRecord returns the next whole line without its line break. It skips lines that are too long to be records.
func nextRecord(in *bufio.Reader) ([]byte, error) {
	tooLong := false
	for {
		raw, err := in.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			tooLong = true
		case err != nil:
			return nil, err
		case tooLong:
			tooLong = false
		default:
			return raw[:len(raw)-1], nil
		}
	}
}
