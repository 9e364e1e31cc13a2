package audit

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/auth"
)

const (
	// maxQueued and maxQueuedBytes bound what waits to be written.
	maxQueued      = 4096
	maxQueuedBytes = 64 << 20
	// maxWait is how long a request waits for room.
	maxWait = time.Second
)

// Stats counts what a Log has done.
type Stats struct {
	// Events counts all events, and Lost counts those that did not reach the file.
	Events, Lost uint64
	// Levels counts the requests by the level that the policy chose.
	Levels map[Level]uint64
}

// Log records requests in a file.
type Log struct {
	policy *Policy
	file   *file
	log    *slog.Logger

	lines  chan []byte
	room   *semaphore.Weighted // the bytes of what is in lines
	writer sync.WaitGroup

	closing sync.RWMutex // held for reading to send to lines, for writing to close it
	closed  bool         // guarded by closing

	events, lost atomic.Uint64
	levels       [4]atomic.Uint64 // by order
}

// Open creates the log that cfg describes, or appends to it. Write errors are reported to log.
func Open(policy *Policy, cfg File, log *slog.Logger) (*Log, error) {
	f, err := cfg.open()
	if err != nil {
		return nil, err
	}
	l := &Log{policy: policy, file: f, log: log, lines: make(chan []byte, maxQueued), room: semaphore.NewWeighted(maxQueuedBytes)}
	l.writer.Go(l.run)
	return l, nil
}

// Decide says how a request is recorded.
func (l *Log) Decide(a auth.Attributes) Decision {
	d := l.policy.Decide(a)
	l.levels[order[d.Level]].Add(1)
	return d
}

// Write sets the type of e and queues it. If the queue is full, it waits for up to a second and then drops the event.
func (l *Log) Write(e *Event) {
	l.events.Add(1)
	e.TypeMeta = metav1.TypeMeta{Kind: kindEvent, APIVersion: apiVersion}
	line, err := json.Marshal(e)
	if err != nil {
		l.drop("it could not be encoded", err)
		return
	}
	l.closing.RLock()
	defer l.closing.RUnlock()
	if l.closed {
		l.lost.Add(1)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	line = append(line, '\n')
	if err := l.room.Acquire(ctx, weight(line)); err != nil {
		l.drop("the disk is too slow", err)
		return
	}
	select {
	case l.lines <- line:
	case <-ctx.Done():
		l.room.Release(weight(line))
		l.drop("the disk is too slow", ctx.Err())
	}
}

// weight returns the room that a line takes in the queue. A line that is larger than the queue takes all of it.
func weight(line []byte) int64 { return min(int64(len(line)), maxQueuedBytes) }

func (l *Log) drop(what string, err error) {
	l.lost.Add(1)
	l.log.Error("dropped an audit event: "+what, "error", err)
}

// run writes lines until the queue is closed.
func (l *Log) run() {
	for line := range l.lines {
		err := l.file.write(line)
		if err == nil && len(l.lines) == 0 {
			err = l.file.flush()
		}
		l.room.Release(weight(line))
		if err != nil {
			// drop counts and logs the loss. The line is not retried, and the loop continues with the next one.
			l.drop("it could not be written", err)
		}
	}
}

// Stats returns the counts so far.
func (l *Log) Stats() Stats {
	s := Stats{Events: l.events.Load(), Lost: l.lost.Load(), Levels: map[Level]uint64{}}
	for level, i := range order {
		s.Levels[level] = l.levels[i].Load()
	}
	return s
}

// Close writes the queued events and closes the file. Later events are dropped.
func (l *Log) Close() error {
	l.closing.Lock()
	if !l.closed {
		l.closed = true
		close(l.lines)
	}
	l.closing.Unlock()
	l.writer.Wait()
	return l.file.close()
}
