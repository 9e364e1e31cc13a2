package forward

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/server/routes"
)

const (
	// maxSmallBody bounds a routes.SmallBody, in bytes.
	maxSmallBody = 64 << 10
	// stallTimeout is how long a client may go without sending any part of its body.
	stallTimeout = time.Minute
)

// openBody returns as much of the request's body as the route takes. The caller must call detach before its handler returns.
func openBody(w http.ResponseWriter, r *http.Request, kind routes.Body) (body io.Reader, detach func()) {
	if kind == routes.NoBody || r.ContentLength == 0 {
		return http.NoBody, func() {}
	}
	reader := &deadlineReader{r: r.Body, control: http.NewResponseController(w)}
	if kind == routes.SmallBody {
		reader.r = http.MaxBytesReader(w, r.Body, maxSmallBody)
	}
	return reader, reader.detach
}

// deadlineReader renews the deadline for each read, so an upload may take as long as it keeps making progress.
type deadlineReader struct {
	r io.Reader

	mu      sync.Mutex
	control *http.ResponseController // nil after detach; guarded by mu
}

func (d *deadlineReader) Read(b []byte) (int, error) {
	if err := d.setDeadline(time.Now().Add(stallTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	// Clear the deadline after the read. HTTP/2 fails the body at the deadline even if no read is pending, and a slow
	// server may spend minutes on staging between two reads.
	defer func() { _ = d.setDeadline(time.Time{}) }() // a failure shows in the next read
	return d.r.Read(b)
}

func (d *deadlineReader) setDeadline(at time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.control == nil {
		return http.ErrBodyReadAfterClose
	}
	return d.control.SetReadDeadline(at)
}

// detach makes all further reads fail. The transport that forwards the body may still read it after the handler has
// returned, and using control then would panic.
func (d *deadlineReader) detach() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.control = nil
}
