package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

const (
	// downloadTimeout bounds a download, so that a slow client does not keep its seat and the nodes' files forever.
	downloadTimeout = 30 * time.Minute
	// stallTimeout is how long a download waits for a node's next line.
	stallTimeout = 30 * time.Second
)

var (
	errDownloadTimeout = fmt.Errorf("the download took longer than %.0f minutes: specify a pod or a time range", downloadTimeout.Minutes())
	errStalled         = fmt.Errorf("it sent nothing for %v", stallTimeout)
)

// nodeDump carries one node's part of a download from the goroutine that reads it to the stream's goroutine.
type nodeDump struct {
	node    string
	entries chan podlogs.Entry
	// err says why lines are missing. It is set before entries is closed.
	err error
}

// sendAll sends the whole logs, merged by time. A node that fails only causes a note, and the other nodes' lines are still sent.
func (s *stream) sendAll(ctx context.Context) error {
	if err := s.findAll(ctx); err != nil {
		return err
	}
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, cancel := context.WithTimeoutCause(ctx, downloadTimeout, errDownloadTimeout)
	defer cancel()

	var all []source // of all nodes, in the order of Entry.Source
	var logs []func() (podlogs.Entry, bool)
	due := s.due()
	for node, sources := range due {
		request, asked := s.request(sources, podlogs.Limit{Lines: podlogs.MaxLines, Bytes: max(minBytes, podlogs.MaxBytes/len(due))})
		d := &nodeDump{node: node, entries: make(chan podlogs.Entry, 16)}
		readers.Go(func() {
			defer close(d.entries)
			d.err = d.read(ctx, &s.Config, request)
		})
		first := len(all)
		all = append(all, asked...)
		logs = append(logs, func() (podlogs.Entry, bool) {
			entry, ok := <-d.entries
			if !ok && d.err != nil && ctx.Err() == nil {
				s.out.note("lines from %s are missing: %v", node, d.err)
			}
			entry.Source += first
			return entry, ok
		})
	}
	err := s.sendEntries(ctx, logs, all)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// sendEntries merges the logs, and sends them a message at a time. It checks the user's permissions before each message.
func (s *stream) sendEntries(ctx context.Context, logs []func() (podlogs.Entry, bool), sources []source) error {
	send := func() error {
		if err := s.refreshRights(ctx); err != nil {
			return err
		}
		for _, src := range sources {
			if !s.mayRead(src.Name) {
				return s.forbidden()
			}
		}
		return s.out.flushInOrder(ctx)
	}
	if err := send(); err != nil {
		return err
	}
	size := 0
	for entry := range podlogs.Merge(logs) {
		src := &sources[entry.Source]
		if entry.Error != "" {
			s.noteUnreadable(src.Name, entry.Error)
			continue
		}
		s.hasLogs = true
		s.out.lines = append(s.out.lines, src.line(entry.Line))
		size += len(entry.Text)
		if size < messageBytes && len(s.out.lines) < messageLines {
			continue
		}
		size = 0
		if err := send(); err != nil {
			return err
		}
	}
	return send()
}

// read passes a node's entries on until they end. It waits for as long as the client needs, but not for a silent node.
func (d *nodeDump) read(ctx context.Context, cfg *Config, request podlogs.Read) error {
	a, err := cfg.agentOf(d.node)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer stall.Stop()
	pass := func(entry podlogs.Entry) error {
		stall.Stop()
		defer stall.Reset(stallTimeout)
		select {
		case d.entries <- entry:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	err = a.dump(ctx, request, pass)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// dump calls visit with each entry of the sources' whole logs. It fails if the answer breaks off.
func (a agent) dump(ctx context.Context, request podlogs.Read, visit func(podlogs.Entry) error) error {
	ended := false
	_, err := a.post(ctx, podlogs.DumpPath, request, maxValue, func(_ int, value []byte) error {
		var entry podlogs.Entry
		if ended || json.Unmarshal(value, &entry) != nil || entry.Source < 0 || entry.Source >= len(request.Sources) {
			return errInvalid
		}
		ended = entry.End
		if ended {
			return nil
		}
		return visit(entry)
	})
	if err == nil && !ended {
		return errors.New("its answer broke off")
	}
	return err
}
