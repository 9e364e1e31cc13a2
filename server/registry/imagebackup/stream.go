package imagebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup/location"
)

// maxInMemory is the size of the largest blob that is uploaded to a bucket without a temporary file.
const maxInMemory = 4 << 20

var errDamaged = errors.New("the content does not match its digest")

// asDamage makes the error of a stream that cannot be decrypted match errDamaged.
func asDamage(err error) error {
	if errors.Is(err, encryption.ErrTampered) || errors.Is(err, encryption.ErrUnknownKey) {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	return err
}

type readCloser struct {
	io.Reader
	io.Closer
}

// wholeReader hides the io.EOF or io.ErrUnexpectedEOF in the error of a broken connection. Otherwise the next reader would
// take that for the end of the data, and report the file as damaged.
type wholeReader struct{ io.Reader }

func (r wholeReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	looksLikeEnd := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if looksLikeEnd && err != io.EOF {
		err = fmt.Errorf("the transfer was interrupted: %v", err)
	}
	return n, err
}

// contextReader stops when ctx ends, which the reader of a local file does not.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

// checkedReader returns errDamaged instead of io.EOF unless the content matches the digest.
type checkedReader struct {
	from  io.Reader
	check digest.Verifier
}

func newCheckedReader(from io.Reader, wanted string) io.Reader {
	return checkedReader{from, digest.Digest(wanted).Verifier()}
}

func (r checkedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	_, _ = r.check.Write(p[:n]) // a hash does not fail
	if err == io.EOF && !r.check.Verified() {
		return n, errDamaged
	}
	return n, asDamage(err)
}

// encrypt returns a reader of the encrypted content. The caller must call stop, after which content is no longer read.
func encrypt(content io.Reader, key encryption.Ring, purpose []byte) (encrypted io.Reader, stop func()) {
	r, w := io.Pipe()
	write := func() error {
		stream, err := key.NewWriter(w, purpose)
		if err != nil {
			return err
		}
		if _, err := io.Copy(stream, content); err != nil {
			return err
		}
		return stream.Close()
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(write())
	}()
	return r, func() {
		r.Close()
		<-done
	}
}

// A spooler copies content, which has about size bytes, to a temporary file, and calls use with that file.
type spooler func(content io.Reader, size int64, use func(*io.SectionReader) error) error

// spoolToTempDir is the spooler of commands.
func spoolToTempDir(content io.Reader, _ int64, use func(*io.SectionReader) error) error {
	f, err := os.CreateTemp("", "holt-s3-")
	if err != nil {
		return err
	}
	// Errors of the cleanup are ignored, because the upload is over by then. At worst, a temporary file stays behind.
	defer os.Remove(f.Name())
	defer f.Close()
	size, err := io.Copy(f, content)
	if err != nil {
		return err
	}
	return use(io.NewSectionReader(f, 0, size))
}

// putStream stores content, which has about size bytes, unless reading it fails. A bucket needs the exact size in advance, and
// may read the content more than once.
func putStream(ctx context.Context, dir location.Location, name string, content io.Reader, size int64, spool spooler) error {
	put := func(file *io.SectionReader) error { return dir.Put(ctx, name, file) }
	switch {
	case dir.IsDirectory():
		return put(io.NewSectionReader(&sequentialReader{from: content}, 0, math.MaxInt64))
	case size > maxInMemory:
		return spool(contextReader{ctx, content}, size, put)
	}
	data, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	return dir.Write(ctx, name, data)
}

// sequentialReader is an io.ReaderAt for a caller that reads once, from the start to the end.
type sequentialReader struct {
	from   io.Reader
	offset int64
	err    error
}

func (r *sequentialReader) ReadAt(p []byte, offset int64) (int, error) {
	if offset != r.offset {
		return 0, fmt.Errorf("cannot move from byte %d to byte %d of a stream", r.offset, offset)
	}
	filled := 0
	for filled < len(p) && r.err == nil {
		var n int
		n, r.err = r.from.Read(p[filled:])
		filled += n
	}
	r.offset += int64(filled)
	return filled, r.err
}
