package logs

import (
	"context"
	"time"
)

// searchTimeout is how long a node may search. The rest of callTimeout is left for its answer.
const searchTimeout = 7 * time.Second

// findAll finds the pods of a search or a download. Unlike a backlog, it waits for slow nodes.
func (s *stream) findAll(ctx context.Context) error {
	s.findPods(ctx)
	return s.awaitAll(ctx)
}

// awaitAll waits until every request has an answer or has timed out. The client gets heartbeats meanwhile, but no lines.
func (s *stream) awaitAll(ctx context.Context) error {
	for s.calls.open > 0 {
		if time.Since(s.out.sent) >= heartbeat {
			if err := s.out.writeHeartbeat(ctx); err != nil {
				return err
			}
		}
		untilHeartbeat, cancel := context.WithDeadline(ctx, s.out.sent.Add(heartbeat))
		s.awaitOne(untilHeartbeat)
		cancel()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// sendMatches sends the newest lines that contain the search text.
func (s *stream) sendMatches(ctx context.Context) error {
	if err := s.findAll(ctx); err != nil {
		return err
	}
	s.readRound(ctx)
	if err := s.awaitAll(ctx); err != nil {
		return err
	}
	if s.out.keepLast(s.tail) {
		s.noteTail()
	}
	return s.out.flush(ctx)
}
