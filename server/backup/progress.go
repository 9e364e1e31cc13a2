package backup

import (
	"io"
	"os"
)

// Progress is called with the number of bytes that a step has processed, from any goroutine. total is zero if it is
// unknown. A nil Progress reports nothing.
type Progress func(step string, done, total int64)

// Reader reports what is read from r.
func (p Progress) Reader(step string, r io.Reader, total int64) io.Reader {
	if p == nil {
		return r
	}
	return &progressReader{r: r, report: func(done int64) { p(step, done, total) }}
}

// File reports what is read from f.
func (p Progress) File(step string, f *os.File) io.Reader { return p.Reader(step, f, sizeOf(f)) }

// sizeOf is zero for a pipe, and if the size is unknown.
func sizeOf(f *os.File) int64 {
	info, err := f.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

type progressReader struct {
	r      io.Reader
	done   int64
	report func(done int64)
}

func (p *progressReader) Read(b []byte) (int, error) {
	n, err := p.r.Read(b)
	p.done += int64(n)
	p.report(p.done)
	return n, err
}

// progressReaderAt reports the position of each read.
type progressReaderAt struct {
	r      io.ReaderAt
	report func(done int64)
}

func (p progressReaderAt) ReadAt(b []byte, offset int64) (int, error) {
	n, err := p.r.ReadAt(b, offset)
	p.report(offset + int64(n))
	return n, err
}
