package volumearchive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"
)

// ErrDamaged is wrapped by every error that means that the archive is truncated or corrupt.
var ErrDamaged = errors.New("the archive is truncated or damaged")

// ErrWrongMode is wrapped by the error of CheckMode. Its text begins the next step.
var ErrWrongMode = errors.New("import it into a PVC with volumeMode")

// Reader reads one archive.
type Reader struct {
	format string // empty for a plain tar file
	in     *hashingReader
	// header and content are those of the current entry. NewReader reads the first.
	header  *tar.Header
	content *content
}

// maxHeaderBytes bounds all the headers of one entry. archive/tar accepts any number of them, each of up to 1 MiB.
const maxHeaderBytes = 8 << 20

// headerRecorder keeps the bytes that are read through it, until stop is called.
type headerRecorder struct {
	in      io.Reader
	bytes   []byte
	stopped bool
}

func (r *headerRecorder) Read(p []byte) (int, error) {
	if len(r.bytes) > maxHeaderBytes {
		return 0, errors.New("the headers of an entry are too long")
	}
	n, err := r.in.Read(p)
	if !r.stopped {
		r.bytes = append(r.bytes, p[:n]...)
	}
	return n, err
}

func (r *headerRecorder) stop() []byte {
	recorded := r.bytes
	r.bytes = nil
	r.stopped = true
	return recorded
}

type hashingReader struct {
	io.Reader
	hash   hash.Hash
	offset int64
}

func (r *hashingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.hash.Write(p[:n])
	r.offset += int64(n)
	return n, err
}

// NewReader reads the first header.
func NewReader(in io.Reader) (*Reader, error) {
	plain, err := uncompressed(bufio.NewReaderSize(in, bufferSize))
	if err != nil {
		return nil, err
	}
	r := &Reader{in: &hashingReader{Reader: plain, hash: sha256.New()}}
	err = r.next()
	switch {
	case err == io.EOF:
		return nil, errors.New("the archive is empty")
	case errors.Is(err, io.ErrUnexpectedEOF) && r.in.offset >= blockSize: // the first block was a valid header
		return nil, damaged(err)
	case err != nil:
		return nil, fmt.Errorf("the input is not a tar archive: %w", err)
	}
	if comment := r.header.PAXRecords["comment"]; r.header.Typeflag == tar.TypeXGlobalHeader && strings.HasPrefix(comment, formatPrefix) {
		r.format = comment
		if comment != dirFormat && comment != imageFormat {
			return nil, fmt.Errorf("the archive has the format %q, which needs a newer version of Holt", comment)
		}
	}
	return r, nil
}

// next reads the headers of an entry. Each entry gets its own tar.Reader, because the data of a sparse file is read past it.
func (r *Reader) next() (err error) {
	recorder := &headerRecorder{in: r.in}
	entry := tar.NewReader(recorder)
	if r.header, err = entry.Next(); err != nil {
		return err
	}
	c := &content{data: entry}
	if c.extents, c.sparse, err = sparseExtents(r.header, recorder.stop()); err != nil {
		return err
	}
	if c.sparse {
		c.data = io.LimitReader(r.in, totalLength(c.extents))
	} else if r.header.Size > 0 {
		c.extents = []extent{{0, r.header.Size}}
	}
	c.unread = slices.Clone(c.extents)
	r.content = c
	return nil
}

func uncompressed(in *bufio.Reader) (io.Reader, error) {
	head, _ := in.Peek(blockSize) // the next read returns the error
	if len(head) == blockSize && string(head[257:262]) == "ustar" {
		return in, nil
	}
	for magic, program := range map[string]string{"\x28\xb5\x2f\xfd": "zstd", "\xfd7zXZ": "xz", "BZh": "bzip2", "PK\x03\x04": "zip"} {
		if bytes.HasPrefix(head, []byte(magic)) {
			return nil, fmt.Errorf("the archive is compressed with %s; use a tar file that is uncompressed or compressed with gzip", program)
		}
	}
	if !bytes.HasPrefix(head, []byte("\x1f\x8b")) {
		return in, nil
	}
	plain, err := gzip.NewReader(in)
	return plain, damaged(err)
}

// Block reports whether the archive holds a volume with volumeMode Block.
func (r *Reader) Block() bool { return r.format == imageFormat }

// CheckMode fails unless the archive suits a volume, whose volumeMode is Block if block is true, and Filesystem otherwise.
func (r *Reader) CheckMode(block bool) error {
	switch {
	case block && !r.Block():
		return fmt.Errorf("the archive holds files, but the volume has volumeMode Block; %w Filesystem", ErrWrongMode)
	case !block && r.Block():
		return fmt.Errorf("the archive holds a Block volume, but the volume has volumeMode Filesystem; %w Block", ErrWrongMode)
	}
	return nil
}

// Hashed reports whether the archive is Holt's. A plain tar file has no hash.
func (r *Reader) Hashed() bool { return r.format != "" }

// Verify reads the archive to its end, and writes nothing.
func (r *Reader) Verify() error {
	return r.each(func(*tar.Header, *content) error { return nil })
}

// each visits the entries, and checks the archive's end.
func (r *Reader) each(visit func(*tar.Header, *content) error) error {
	for {
		if r.header.Typeflag != tar.TypeXGlobalHeader {
			if err := visit(r.header, r.content); err != nil {
				return fmt.Errorf("%.300q: %w", r.header.Name, err)
			}
		}
		// If the archive ends within this entry, it has no end, which checkEnd notices.
		if _, err := io.Copy(io.Discard, r.content.data); err != nil {
			return damaged(err)
		}
		if _, err := io.CopyN(io.Discard, r.in, padding(r.in.offset)); err != nil {
			return damaged(err)
		}
		endOfEntry := r.in.offset
		err := r.next()
		if err == io.EOF {
			return r.checkEnd(endOfEntry)
		} else if err != nil {
			return damaged(err)
		}
	}
}

// checkEnd is stricter than archive/tar, which accepts a file that was truncated between two entries.
func (r *Reader) checkEnd(endOfEntry int64) error {
	if r.in.offset != endOfEntry+2*blockSize {
		return damaged(io.ErrUnexpectedEOF)
	}
	want := hashBlock(r.in.hash)
	block := make([]byte, blockSize)
	verified := false
	for {
		// Check the bytes that were read first, and only then the read's error.
		n, err := io.ReadFull(r.in, block)
		switch {
		case !verified && bytes.Equal(block[:n], want):
			verified = true
		case bytes.HasPrefix(block[:n], []byte(hashPrefix)):
			return damaged(errors.New("its hash does not match its content"))
		case !isZero(block[:n]):
			return damaged(errors.New("data follows its end"))
		}
		switch {
		case err == io.EOF && r.Hashed() && !verified:
			return damaged(errors.New("its hash is missing"))
		case err == io.EOF:
			return nil
		case err != nil: // including an incomplete block
			return damaged(err)
		}
	}
}

func damaged(cause error) error {
	if cause == nil {
		return nil
	}
	if cause == io.EOF {
		cause = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("%w: %w", ErrDamaged, cause)
}
