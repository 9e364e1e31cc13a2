package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// newHCLog gives the library a logger that writes to log. Once running has ended, all messages are debug messages: the
// library reports each connection that Close cuts as an error, from goroutines that outlive Close.
func newHCLog(running context.Context, log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(&slogSink{running: running, log: log, warned: map[string]time.Time{}})
	return l
}

// peerFailures are the messages that the library logs as errors at each attempt to reach a server. Their first attribute
// identifies the server. A server being down is routine, so each message is logged as a warning, at most once per
// repeatAfter for each server.
var peerFailures = []string{
	"failed to heartbeat to", "failed to appendEntries to", "failed to send snapshot to", "failed to install snapshot",
	"failed to make requestVote RPC",
}

const repeatAfter = 10 * time.Minute

type slogSink struct {
	running context.Context
	log     *slog.Logger

	mu     sync.Mutex
	warned map[string]time.Time // by message and server; guarded by mu
}

// due reports whether a warning about key is due, and records it.
func (s *slogSink) due(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.warned, func(_ string, at time.Time) bool { return time.Since(at) >= repeatAfter })
	if _, recent := s.warned[key]; recent {
		return false
	}
	s.warned[key] = time.Now()
	return true
}

// Accept implements hclog.SinkAdapter. The library's info messages are about its internals, so they are logged at debug
// level. So are the messages of the empty cases below.
func (s *slogSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	slogLevel := slog.LevelDebug
	switch {
	case s.running.Err() != nil:
	case slices.Contains(peerFailures, msg) && len(args) > 1 && (args[0] == "peer" || args[0] == "target"):
		if s.due(fmt.Sprint(msg, args[1])) {
			slogLevel = slog.LevelWarn
		}
	case msg == "found temporary snapshot": // it is still being written, because package disk removes older ones
	case msg == "target does not support pre-vote RPC, treating as granted": // see errOldServer
	case slices.ContainsFunc(args, isClosedLocally): // for example, the connections that used a dropped CA
	case level >= hclog.Error:
		slogLevel = slog.LevelError
	case level == hclog.Warn:
		slogLevel = slog.LevelWarn
	}
	if !s.log.Enabled(context.Background(), slogLevel) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.log.Log(context.Background(), slogLevel, "raft: "+msg, args...)
}

func isClosedLocally(arg any) bool {
	err, _ := arg.(error)
	return errors.Is(err, net.ErrClosed)
}
