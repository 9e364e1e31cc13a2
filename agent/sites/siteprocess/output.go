package siteprocess

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxLogLine bounds a line of the child's log. The rest of a longer line counts as further lines.
	maxLogLine = 16 << 10
	// maxLogLines is how many lines of the child's log the agent logs in a second.
	maxLogLines = 500
	// maxAccessLine bounds the buffer of the access log. A longer line is written in pieces.
	maxAccessLine = 512 << 10
	// outputTimeout is how long the agent waits for a blocked log after the child has exited.
	outputTimeout = time.Second
)

// output copies the child's logs. The child gets pipes, because the agent's own files may be a terminal or the journal.
type output struct {
	log       *slog.Logger
	accessLog io.Writer
	unwritten atomic.Uint64 // lines of the access log
}

// open returns the child's ends of both logs. wait returns when these are closed and copied, or gives up silently after
// outputTimeout.
func (o *output) open() (files Files, wait func(), err error) {
	access, accessEnd, err := os.Pipe()
	if err != nil {
		return Files{}, nil, err
	}
	log, logEnd, err := os.Pipe()
	if err != nil {
		return Files{}, nil, errors.Join(err, access.Close(), accessEnd.Close())
	}
	var copying sync.WaitGroup
	copying.Go(func() { o.copyAccessLog(access) })
	copying.Go(func() { o.copyLog(log) })
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer access.Close()
		defer log.Close()
		copying.Wait()
	}()
	return Files{AccessLog: accessEnd, Log: logEnd}, func() {
		select {
		case <-done:
		case <-time.After(outputTimeout):
		}
	}, nil
}

// copyAccessLog writes whole lines, because the agent's log may go to the same file. Lines that cannot be written are
// counted and dropped. It returns at EOF or any other read error.
func (o *output) copyAccessLog(from io.Reader) {
	chunks := bufio.NewScanner(from)
	chunks.Buffer(nil, maxAccessLine)
	chunks.Split(func(data []byte, _ bool) (int, []byte, error) {
		n := bytes.LastIndexByte(data, '\n') + 1
		if n == 0 && len(data) < maxAccessLine {
			return 0, nil, nil
		}
		if n == 0 {
			n = len(data)
		}
		return n, data[:n], nil
	})
	for chunks.Scan() {
		if n, err := o.accessLog.Write(chunks.Bytes()); err != nil {
			o.unwritten.Add(uint64(bytes.Count(chunks.Bytes()[n:], []byte("\n"))))
		}
	}
}

// copyLog passes the child's log lines to the agent's log. It returns at the first read error, which is normally the EOF
// after the child has exited.
func (o *output) copyLog(from io.Reader) {
	lines := bufio.NewReaderSize(from, maxLogLine)
	log := o.log.With("process", "sites")
	var since time.Time
	for count := 0; ; count++ {
		line, _, err := lines.ReadLine()
		if err != nil {
			return
		}
		if time.Since(since) > time.Second {
			since = time.Now()
			count = 0
		}
		if count < maxLogLines {
			logLine(log, line)
		} else if count == maxLogLines {
			log.Warn("the site process is logging too fast; dropping its lines for a second")
		}
	}
}

// logLine logs a record of the child. Other lines come from Go's runtime, as after a panic.
func logLine(log *slog.Logger, line []byte) {
	var record map[string]any
	var level slog.Level
	_ = json.Unmarshal(line, &record) // a line that is not JSON has no level, which is handled below
	name, _ := record[slog.LevelKey].(string)
	message, _ := record[slog.MessageKey].(string)
	if level.UnmarshalText([]byte(name)) != nil {
		log.Error("unexpected output from the site process", "line", string(line))
		return
	}
	var attrs []slog.Attr
	for _, key := range slices.Sorted(maps.Keys(record)) {
		if key != slog.LevelKey && key != slog.MessageKey && key != slog.TimeKey {
			attrs = append(attrs, slog.Any(key, record[key]))
		}
	}
	log.LogAttrs(context.Background(), level, message, attrs...)
}
