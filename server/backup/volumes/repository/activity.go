package repository

import (
	"io"
	"sync"
	"time"
)

// activity tells a session that is slow from one that is stuck. The zero value is ready to use.
type activity struct {
	mu       sync.Mutex // guards the rest
	requests int
	last     time.Time
}

// note records progress, and a change in the number of open requests.
func (a *activity) note(requests int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests += requests
	a.last = time.Now()
}

// Stalled returns how long the session has had open requests without any data moving.
func (s *Session) Stalled() time.Duration {
	s.activity.mu.Lock()
	defer s.activity.mu.Unlock()
	if s.activity.requests == 0 {
		return 0
	}
	return time.Since(s.activity.last)
}

// activeReader and activeFile count each read as progress.
type activeReader struct {
	io.Reader
	activity *activity
}

func (r activeReader) Read(p []byte) (int, error) {
	defer r.activity.note(0)
	return r.Reader.Read(p)
}

type activeFile struct {
	io.ReaderAt
	activity *activity
}

func (f activeFile) ReadAt(p []byte, offset int64) (int, error) {
	defer f.activity.note(0)
	return f.ReaderAt.ReadAt(p, offset)
}
