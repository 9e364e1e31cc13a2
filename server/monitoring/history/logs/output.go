package logs

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/transport/jsonstream"
)

const (
	// messageInterval is the minimum time between two messages. An empty message goes out after heartbeat.
	messageInterval = 100 * time.Millisecond
	heartbeat       = 5 * time.Second
	// messageBytes and messageLines limit the size of a message.
	messageBytes = 512 << 10
	messageLines = 5000
	// A note is repeated only after its cause has been absent for noteMemory. At most maxNotes are remembered.
	noteMemory = 30 * time.Second
	maxNotes   = 20
)

// output gathers the lines and notes of a round, and sends them.
type output struct {
	send  jsonstream.Send
	lines []holtapi.LogLine
	notes []string

	noted   map[string]time.Time
	sent    time.Time
	first   [2]string // the pod and container of the first line
	several bool
	// hasNotes says that the stream has had a note. Each note is about something that was left out.
	hasNotes bool
}

func (o *output) note(format string, args ...any) {
	o.hasNotes = true
	if o.noted == nil {
		o.noted = map[string]time.Time{}
	}
	maps.DeleteFunc(o.noted, func(_ string, at time.Time) bool { return time.Since(at) > noteMemory })
	text := fmt.Sprintf("%.600s", fmt.Sprintf(format, args...))
	if o.noted[text].IsZero() && len(o.noted) >= maxNotes {
		text = "further notes are omitted"
	}
	if o.noted[text].IsZero() {
		o.notes = append(o.notes, text)
	}
	o.noted[text] = time.Now()
}

func (o *output) sort() {
	slices.SortStableFunc(o.lines, func(a, b holtapi.LogLine) int { return a.Time.Compare(b.Time) })
}

// keepLast drops all but the newest n lines, and reports whether it has dropped any.
func (o *output) keepLast(n int) bool {
	o.sort()
	drop := max(0, len(o.lines)-n)
	o.lines = o.lines[drop:]
	return drop > 0
}

// flush sends the pending lines and notes, or a heartbeat if one is due. If a write fails, the unsent lines are dropped.
func (o *output) flush(ctx context.Context) error {
	o.sort()
	return o.flushInOrder(ctx)
}

// flushInOrder is like flush, but keeps the order of the lines.
func (o *output) flushInOrder(ctx context.Context) error {
	lines := o.lines
	notes := o.notes
	o.lines = nil
	o.notes = nil
	for _, l := range lines {
		if o.first[0] == "" {
			o.first = [2]string{l.Pod, l.Container}
		}
		o.several = o.several || o.first != [2]string{l.Pod, l.Container}
	}
	for len(lines) > 0 || len(notes) > 0 || time.Since(o.sent) >= heartbeat {
		n := 0
		for size := 0; n < min(len(lines), messageLines) && size < messageBytes; n++ {
			size += len(lines[n].Text)
		}
		// If ctx ends during the sleep, write returns its error.
		sleep.For(ctx, time.Until(o.sent.Add(messageInterval)))
		if err := o.write(ctx, holtapi.LogBatch{Lines: lines[:n], Notes: notes, Several: o.several && n > 0}); err != nil {
			return err
		}
		lines = lines[n:]
		notes = nil
	}
	return ctx.Err()
}

func (o *output) writeHeartbeat(ctx context.Context) error { return o.write(ctx, holtapi.LogBatch{}) }

// end sends the last message, by which a client tells a whole log from a stream that broke off.
func (o *output) end(ctx context.Context, failure error, incomplete bool) {
	last := holtapi.LogBatch{Last: true, Failed: failure != nil, Incomplete: incomplete}
	if failure != nil {
		last.Notes = []string{failure.Error()}
	}
	_ = o.write(ctx, last) // fails only if the client has left, or the server stops
}

func (o *output) write(ctx context.Context, b holtapi.LogBatch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	message, err := json.Marshal(b)
	if err == nil {
		err = o.send(message)
	}
	o.sent = time.Now()
	return err
}
