package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// saveRequest stands for the calls of SaveNow that share a backup. It passes from the Schedule to the Uploader.
type saveRequest struct {
	// name is the file that was written for the request.
	name string
	// done is closed once err is set.
	done chan struct{}
	err  error
}

func (r *saveRequest) finish(err error) {
	r.err = err
	close(r.done)
}

// SaveNow saves a backup that begins after the call, and returns once it has been copied to the location. If that attempt
// fails, it returns the error at once. Concurrent calls share a backup, and the next regular backup stays due at the same
// time. Run does the work, so without it SaveNow waits until ctx ends.
//
// The time in the backup's header is never before the call. It has only whole seconds, so SaveNow first waits for the next one.
// Otherwise a recovery would prefer a recovery point from earlier in the same second, and undo the deletions in between.
func (s *Schedule) SaveNow(ctx context.Context) error {
	now := time.Now()
	if second := now.Truncate(time.Second); second.Before(now) {
		sleep.For(ctx, second.Add(time.Second).Sub(now)) // if ctx ends, so does the wait below
	}
	request := s.addRequest()
	select {
	case <-request.done:
		return request.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Schedule) addRequest() *saveRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.request == nil {
		s.request = &saveRequest{done: make(chan struct{})}
	}
	if s.interrupt != nil {
		s.interrupt()
	}
	return s.request
}

// takeRequest returns the waiting request, or nil. Later calls of SaveNow wait for another backup.
func (s *Schedule) takeRequest() *saveRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	request := s.request
	s.request = nil
	return request
}

// pause waits for the duration. It returns false as soon as a request is waiting, or ctx ends.
func (s *Schedule) pause(ctx context.Context, duration time.Duration) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.mu.Lock()
	s.interrupt = cancel
	isRequested := s.request != nil
	s.mu.Unlock()
	return !isRequested && sleep.For(ctx, duration)
}

// passOn hands the result of backUp to the uploader, or else answers the request, which may be nil.
func (s *Schedule) passOn(request *saveRequest, name string, err error) {
	switch {
	case request == nil:
	case name == "":
		request.finish(fmt.Errorf("save a backup of the cluster's state: %w", err))
	case s.Uploader == nil:
		request.finish(nil)
	default:
		request.name = name
		s.Uploader.enqueue(request)
	}
	if s.Uploader != nil {
		s.Uploader.wake()
	}
}
