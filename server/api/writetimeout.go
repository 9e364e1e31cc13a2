package api

import (
	"net/http"
	"sync"
	"time"
)

// writeTimeout is how long a client may take to read before its watch is cut off.
const writeTimeout = 30 * time.Second

// writeTimer disconnects a client that does not read. In HTTP/2, setting a write deadline costs as much as sending an
// event. A deadline that stays set also ends an idle stream.
type writeTimer struct {
	timer *time.Timer

	mu      sync.Mutex
	control *http.ResponseController // guarded by mu; nil once the response is over
}

func newWriteTimer(control *http.ResponseController) *writeTimer {
	s := &writeTimer{control: control}
	s.timer = time.AfterFunc(writeTimeout, s.interrupt)
	s.timer.Stop()
	return s
}

// start begins a write, and stop ends it.
func (s *writeTimer) start() { s.timer.Reset(writeTimeout) }

func (s *writeTimer) stop() { s.timer.Stop() }

// interrupt makes the current write fail. It has no effect on a writer without deadlines, such as one in a test.
func (s *writeTimer) interrupt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.control != nil {
		_ = s.control.SetWriteDeadline(time.Now()) // if this fails, there is no other way to interrupt the write
	}
}

// close must be called before the handler returns, because the ResponseController must not be used after that.
func (s *writeTimer) close() {
	s.timer.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.control = nil
}
