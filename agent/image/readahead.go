package image

import (
	"io"
	"sync"
)

const (
	readAheadBuffers = 4
	readAheadSize    = 256 << 10
)

// readAhead reads its source in another goroutine, so that one CPU decompresses a layer while another writes its files. It
// has a single consumer, which must close it.
type readAhead struct {
	full  chan []byte // filled buffers in order; closed when the source ends or fails
	empty chan []byte
	stop  chan struct{}
	work  sync.WaitGroup
	err   error // why full was closed; read only after that

	buffer, rest []byte // the current buffer, and its unread part
}

// newReadAhead starts to read r in the background. The first error of r, including io.EOF, is stored in err, and Read
// returns it after the data that came before it.
func newReadAhead(r io.Reader) *readAhead {
	a := &readAhead{
		full:  make(chan []byte, readAheadBuffers),
		empty: make(chan []byte, readAheadBuffers),
		stop:  make(chan struct{}),
	}
	for range readAheadBuffers {
		a.empty <- make([]byte, readAheadSize)
	}
	a.work.Go(func() {
		defer close(a.full)
		for a.err == nil {
			select {
			case buffer := <-a.empty:
				n := 0
				for n < len(buffer)/2 && a.err == nil {
					var more int
					more, a.err = r.Read(buffer[n:])
					n += more
				}
				a.full <- buffer[:n]
			case <-a.stop:
				return
			}
		}
	})
	return a
}

// Read returns the buffered data. Once that is used up, it returns the error that stopped the background reader, which is
// io.EOF at the end of the input.
func (a *readAhead) Read(p []byte) (int, error) {
	for len(a.rest) == 0 {
		if a.buffer != nil {
			a.empty <- a.buffer[:cap(a.buffer)]
		}
		var more bool
		a.buffer, more = <-a.full
		if !more {
			return 0, a.err
		}
		a.rest = a.buffer
	}
	n := copy(p, a.rest)
	a.rest = a.rest[n:]
	return n, nil
}

// Close stops the goroutine and waits until it has stopped reading from the source.
func (a *readAhead) Close() error {
	close(a.stop)
	a.work.Wait()
	return nil
}
