package logstore

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// maxDisorder bounds how much older a record can be than the records before it, since stdout and stderr are written in
// batches.
const maxDisorder = time.Second

// reader answers one Read. It reads each log from its end, so only the cost of a search grows with the log.
type reader struct {
	request podlogs.Read
	matcher *podlogs.Matcher // nil without a search
	answer  podlogs.Answer
	buffer  [2 * crilog.MaxRecord]byte
}

// Read returns the newest lines of living and deleted pods. An unknown pod has no lines. If a pod's logs cannot be read, the
// error is reported in that pod's Progress, and the other pods are still read.
func (s *Store) Read(ctx context.Context, request podlogs.Read) podlogs.Answer {
	r := &reader{request: request}
	if request.Search != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, request.Search.Timeout)
		defer cancel()
		r.matcher = podlogs.NewMatcher(request.Search.Text)
		r.answer.Searched = true
	}
	for i, source := range request.Sources {
		progress := podlogs.Progress{Cursors: map[string]podlogs.Cursor{}}
		maps.Copy(progress.Cursors, source.After)
		logs, err := s.open(source.ID, request.NotBefore)
		if err == nil {
			progress.Live = logs.live
			err = r.readPod(ctx, i, logs, progress.Cursors)
			logs.close()
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			progress.Error = err.Error()
		}
		r.answer.Progress = append(r.answer.Progress, progress)
	}
	return r.answer
}

// open opens a pod's live logs, or the copy kept after its deletion if there are none.
// It fails with os.ErrNotExist for an unknown pod.
func (s *Store) open(id podlogs.ID, notBefore time.Time) (*podLogs, error) {
	if strings.ContainsAny(id.Namespace+id.Name+id.UID, "/_") {
		return nil, errors.New("the pod's name or UID is invalid")
	}
	unlock := s.lock(id)
	defer unlock()
	if logs, err := openLive(s.liveLogs(id)); !errors.Is(err, os.ErrNotExist) {
		return logs, err
	}
	pod, logs, err := s.openKept(fileName(id))
	if err == nil && (pod.ID != id || pod.Created.Before(notBefore)) { // the server has authorized the name
		logs.close()
		return nil, os.ErrNotExist
	}
	return logs, err
}

// readPod adds a pod's lines to the answer, and advances its cursors.
func (r *reader) readPod(ctx context.Context, source int, logs *podLogs, cursors map[string]podlogs.Cursor) error {
	for name, parts := range logs.containers {
		if r.request.Container != "" && r.request.Container != name {
			continue
		}
		t := tail{template: podlogs.Line{Source: source, Container: name}, after: cursors[name], room: r.request.Limit,
			since: r.request.Sources[source].Since, until: r.request.Until}
		if r.matcher != nil {
			t.search = &search{Matcher: r.matcher}
		}
		for _, p := range parts {
			err := t.read(ctx, p, r.buffer[:])
			if r.matcher != nil && errors.Is(err, context.DeadlineExceeded) {
				r.answer.TimedOut = true
				break
			}
			if err != nil {
				return err
			}
		}
		if !t.newest.Time.IsZero() {
			cursors[name] = t.newest
		}
		lines := t.result()
		r.answer.Lines = append(r.answer.Lines, lines...)
		r.answer.Cut = r.answer.Cut || t.cut
		r.answer.Trim(r.request.Limit)
	}
	return nil
}

// tail collects the last lines of one container.
type tail struct {
	template     podlogs.Line
	after        podlogs.Cursor
	since, until time.Time
	room         podlogs.Limit
	search       *search // nil if all lines are wanted

	lines  []podlogs.Line // the newest first
	newest podlogs.Cursor
	// complete says that all wanted lines are read, and cut that some are left out.
	complete, cut bool
}

func (t *tail) wantsMore() bool { return !t.complete && !t.cut }

// read visits the whole records of a part, the last first. The buffer holds more than one record.
func (t *tail) read(ctx context.Context, p part, buffer []byte) error {
	for end := p.Size(); end > 0 && t.wantsMore() && ctx.Err() == nil; {
		start := max(0, end-int64(len(buffer)))
		chunk := buffer[:end-start]
		if _, err := p.ReadAt(chunk, start); err != nil {
			return err
		}
		last := bytes.LastIndexByte(chunk, '\n')
		for last >= 0 && t.wantsMore() {
			before := bytes.LastIndexByte(chunk[:last], '\n')
			if before < 0 && start > 0 { // the record begins before the chunk
				break
			}
			t.visit(chunk[before+1 : last])
			last = before
		}
		end = start
		if last < crilog.MaxRecord { // a longer line cannot be a record
			end += int64(last + 1)
		}
	}
	return ctx.Err()
}

func (t *tail) visit(raw []byte) {
	line := t.template
	record, ok := crilog.Parse(raw)
	if !ok || len(raw) > crilog.MaxRecord || line.Time.UnmarshalText(record.Time) != nil {
		return
	}
	if t.newest.Time.IsZero() {
		t.newest = podlogs.Cursor{Time: line.Time, Sum: crc32.ChecksumIEEE(raw)}
	}
	atCursor := line.Time.Equal(t.after.Time) && t.after.Sum == crc32.ChecksumIEEE(raw)
	t.complete = atCursor || line.Time.Before(t.since.Add(-maxDisorder))
	tooNew := !t.until.IsZero() && line.Time.After(t.until)
	if t.complete || line.Time.Before(t.since) || tooNew {
		return
	}
	text := record.Text
	line.Partial = !record.Full
	if t.search != nil {
		text, ok = t.search.find(record)
		if !ok {
			return
		}
		line.Partial = false // the next match does not continue this one
	}
	line.Text = strings.ToValidUTF8(string(text), "\uFFFD")
	t.cut = !t.room.Take(line)
	if !t.cut {
		t.lines = append(t.lines, line)
	}
}

// result returns the lines, the oldest first. If the cursor's record was not found, the cursor's time decides what is new.
func (t *tail) result() []podlogs.Line {
	if !t.complete && !t.after.Time.IsZero() {
		t.lines = slices.DeleteFunc(t.lines, func(l podlogs.Line) bool { return !l.Time.After(t.after.Time) })
		t.cut = len(t.lines) > 0
	}
	slices.Reverse(t.lines)
	return t.lines
}
