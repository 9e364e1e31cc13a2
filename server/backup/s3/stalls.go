package s3

import (
	"errors"
	"os"
	"sync"
	"time"
)

const (
	// maxStalls is how many requests in a row may time out before the store counts as silent.
	maxStalls = 2
	// stallPause is how long requests to a silent store fail at once. It is longer than all of minio-go's delays together.
	stallPause = 10 * time.Second
)

// stalls ends the attempts on a store that does not respond. minio-go would wait out the timeout in each of them.
type stalls struct {
	mu     sync.Mutex // guards what follows
	inARow int
	last   error
	lastAt time.Time
}

// check returns the last timeout if the store counts as silent.
func (s *stalls) check() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inARow >= maxStalls && time.Since(s.lastAt) < stallPause {
		return s.last
	}
	return nil
}

// record takes the result of a request.
func (s *stalls) record(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		s.inARow = 0
		return
	}
	s.inARow++
	s.last = err
	s.lastAt = time.Now()
}
