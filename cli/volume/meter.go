package volume

import (
	"io"
	"sync/atomic"
)

// meter shows the progress of a reader. The HTTP client reads it from another goroutine.
type meter struct {
	in      io.Reader
	show    func(done int64)
	atEnd   func()
	done    atomic.Int64
	failure atomic.Pointer[error]
}

func (c Cluster) measure(in io.Reader, step string, total int64) *meter {
	return &meter{in: in, atEnd: func() {}, show: func(done int64) { c.Progress(step, done, total) }}
}

// Read also keeps a read error in m.failure, so that callers can tell a broken source from a failure of the consumer.
func (m *meter) Read(p []byte) (int, error) {
	n, err := m.in.Read(p)
	m.show(m.done.Add(int64(n)))
	if err == io.EOF {
		m.atEnd()
	} else if err != nil {
		m.failure.Store(&err)
	}
	return n, err
}
