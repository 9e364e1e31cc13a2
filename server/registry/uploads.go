package registry

import (
	"crypto/rand"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/server/registry/blobs"
)

const (
	// maxUploads bounds the unfinished uploads of one namespace, each of which has an open file.
	maxUploads = 128
	// uploadIdleTimeout is how long an upload waits for its next request.
	uploadIdleTimeout = 5 * time.Minute
)

// upload is a blob or manifest that a client is sending. It belongs to one request, or it is parked.
type upload struct {
	*blobs.Writer
	uploadKey
	expiry *time.Timer
}

type uploadKey struct{ space, id string }

// uploads holds one server's unfinished uploads.
type uploads struct {
	mu     sync.Mutex
	parked map[uploadKey]*upload // guarded by mu
	open   map[string]int        // by space; guarded by mu
}

// begin starts an upload, which the caller must end or park. If it fails, nothing is left open.
func (s *uploads) begin(space string, create func() (*blobs.Writer, error)) (*upload, error) {
	w, err := create()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.parked = map[uploadKey]*upload{}
		s.open = map[string]int{}
	}
	if s.open[space] >= maxUploads {
		// Close discards the empty file, and has no error to report.
		w.Close()
		return nil, newError(http.StatusTooManyRequests, "TOOMANYREQUESTS", "the namespace has %d unfinished uploads: try again in %.0f minutes",
			maxUploads, uploadIdleTimeout.Minutes())
	}
	s.open[space]++
	return &upload{Writer: w, uploadKey: uploadKey{space, rand.Text()}}, nil
}

func (s *uploads) park(u *upload) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parked[u.uploadKey] = u
	u.expiry = time.AfterFunc(uploadIdleTimeout, func() {
		if s.take(u.uploadKey) != nil {
			s.end(u)
		}
	})
}

// take returns a parked upload, or nil.
func (s *uploads) take(key uploadKey) *upload {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.parked[key]
	if u != nil {
		u.expiry.Stop()
		delete(s.parked, key)
	}
	return u
}

func (s *uploads) end(u *upload) {
	u.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[u.space]--
	if s.open[u.space] == 0 {
		delete(s.open, u.space)
	}
}

func (s *uploads) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.parked {
		u.expiry.Stop()
		u.Close()
	}
	clear(s.parked)
}
