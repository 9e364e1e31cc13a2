package alerts

import (
	"context"
	"time"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/monitoring/alerts/notify"
)

const heartbeatInterval = time.Minute

var heartbeatRetries = backoff.Policy{First: minInterval, Max: heartbeatInterval}

// runHeartbeat requests the heartbeat's URL while this server is a leader with a quorum. Silences do not affect it.
func (s *Service) runHeartbeat(ctx context.Context) {
	failures := 0
	for {
		current, ok := s.awaitSettings(ctx, func(current *settings) bool { return current.Heartbeat != "" })
		if !ok {
			return
		}
		var pause time.Duration
		switch {
		case !s.leads():
			s.forgetHeartbeatFailure()
			pause = minInterval // so that a new leader takes over soon
		case s.hasQuorum(ctx) && s.ping(ctx, current.Heartbeat) == nil:
			failures = 0
			pause = heartbeatInterval
		default:
			failures++
			pause = heartbeatRetries.After(failures)
		}
		if !sleep.For(ctx, s.cfg.Speedup.Of(pause)) {
			return
		}
	}
}

func (s *Service) ping(ctx context.Context, url string) error {
	target, err := notify.ParseHeartbeat(url)
	if err == nil {
		err = s.sender.Ping(ctx, target)
	}
	if ctx.Err() == nil {
		s.noteOutcome(holtapi.HeartbeatName, holtapi.HeartbeatName, holtapi.HeartbeatName, err)
	}
	return err
}

func (s *Service) forgetHeartbeatFailure() {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.failures, holtapi.HeartbeatName)
}
