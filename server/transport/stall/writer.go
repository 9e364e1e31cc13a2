package stall

import (
	"bufio"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// Timeout is how long a client may take to read the next piece of a response.
	Timeout = time.Minute
	// pieceBytes is the size of a piece. Larger writes are split, because only a write that returns shows progress.
	pieceBytes = 64 << 10
)

// Handler guards every response of next.
func Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		guarded, finish := Guard(w)
		defer finish()
		next.ServeHTTP(guarded, r)
	})
}

// Guard returns a writer whose writes fail when the client stalls. The handler must call finish just before it returns. If an
// outer handler already guards the response, Guard returns w itself.
func Guard(w http.ResponseWriter) (guarded http.ResponseWriter, finish func()) {
	if isGuarded(w) {
		return w, func() {}
	}
	g := &writer{ResponseWriter: w, timeout: Timeout}
	return g, g.finish
}

func isGuarded(w http.ResponseWriter) bool {
	for {
		switch wrapper := w.(type) {
		case *writer:
			return true
		case interface{ Unwrap() http.ResponseWriter }:
			w = wrapper.Unwrap()
		default:
			return false
		}
	}
}

// writer runs a timer during each call that can block on the client.
type writer struct {
	http.ResponseWriter
	timeout time.Duration
	timer   *time.Timer // nil before the first write

	mu sync.Mutex
	// released means that the deadline must be left alone, because the response was cut off, hijacked or finished. It is
	// guarded by mu.
	released bool
}

func (w *writer) startTimer() {
	if w.timer == nil {
		w.timer = time.AfterFunc(w.timeout, func() { w.setLastDeadline(time.Unix(1, 0)) })
		return
	}
	w.timer.Reset(w.timeout)
}

// setLastDeadline sets the write deadline, unless the response has been released.
func (w *writer) setLastDeadline(deadline time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.released {
		return
	}
	w.released = true
	// This fails only if the connection is closed or has no deadlines, and then there is no other way to interrupt a write.
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(deadline)
}

// finish limits the time for the buffered rest of the response, which the server sends after the handler has returned. For a
// small response, that is all of it. The server clears the deadline when the response is complete.
func (w *writer) finish() { w.setLastDeadline(time.Now().Add(w.timeout)) }

// WriteHeader guards an informational response, which is sent at once.
func (w *writer) WriteHeader(code int) {
	if code < http.StatusOK {
		w.startTimer()
		defer w.timer.Stop()
	}
	w.ResponseWriter.WriteHeader(code)
}

// Write gives the client the whole timeout for each piece.
func (w *writer) Write(p []byte) (written int, err error) {
	for {
		piece := p[written:min(len(p), written+pieceBytes)]
		w.startTimer()
		n, err := w.ResponseWriter.Write(piece)
		w.timer.Stop()
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// Flush implements http.Flusher. FlushError also returns the error.
func (w *writer) Flush() { _ = w.FlushError() }

// FlushError sends the buffered data to the client.
func (w *writer) FlushError() error {
	w.startTimer()
	defer w.timer.Stop()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Hijack hands the connection to the handler, which may keep it after it has returned.
func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.released = true
	return conn, buffered, nil
}

// Unwrap is for http.ResponseController.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }
