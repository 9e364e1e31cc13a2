package keyedlock

import (
	"context"
	"sync"
)

// Set has one mutex for each key. The zero value is ready to use.
type Set struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed on unlock
}

// Lock waits until the key is free. It fails only if ctx ends first.
func (s *Set) Lock(ctx context.Context, key string) (unlock func(), err error) {
	for {
		s.mu.Lock()
		busy, taken := s.held[key]
		if !taken {
			if s.held == nil {
				s.held = map[string]chan struct{}{}
			}
			released := make(chan struct{})
			s.held[key] = released
			s.mu.Unlock()
			return func() {
				s.mu.Lock()
				delete(s.held, key)
				s.mu.Unlock()
				close(released)
			}, nil
		}
		s.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
