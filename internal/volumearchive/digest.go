//go:build linux

package volumearchive

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// pageSize is the unit in which zeros are recognized.
const pageSize = 4096

var errReadBack = errors.New("the data that was read back from the disk differs from the archive; check the node's disk")

// digest hashes entries so that the result does not depend on where a file system keeps holes.
type digest struct {
	hash hash.Hash
	buf  []byte
}

func newDigest() digest { return digest{sha256.New(), make([]byte, bufferSize)} }

func (d digest) header(h *tar.Header) {
	fmt.Fprintf(d.hash, "%q %q %c %o %d %d %d %s %d %d\n", h.Name, h.Linkname, h.Typeflag, h.Mode, h.Uid, h.Gid, h.Size, paxTime(h),
		h.Devmajor, h.Devminor)
	for _, key := range slices.Sorted(maps.Keys(h.PAXRecords)) {
		if strings.HasPrefix(key, xattrRecord) {
			fmt.Fprintf(d.hash, "%q %q\n", key, h.PAXRecords[key])
		}
	}
}

// content hashes size bytes. It passes them on to store in chunks, unless store is nil.
func (d digest) content(ctx context.Context, r io.Reader, size int64, store func(chunk []byte, offset int64) error) error {
	for offset := int64(0); offset < size; offset += bufferSize {
		chunk := d.buf[:min(bufferSize, size-offset)]
		if _, err := io.ReadFull(r, chunk); err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		// Writes to a hash cannot fail.
		if !isZero(chunk) {
			fmt.Fprintln(d.hash, offset)
			d.hash.Write(chunk)
		}
		if store != nil {
			if err := store(chunk, offset); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// readBack hashes a synced file. It drops the file's cache first, so that the bytes come from the disk.
func (d digest) readBack(ctx context.Context, f *os.File, size int64) error {
	if size > 0 {
		if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
			return fmt.Errorf("drop the cache of %s: %w", f.Name(), err)
		}
	}
	return d.content(ctx, io.NewSectionReader(f, 0, size), size, nil)
}

func (d digest) compare(other digest) error {
	if !bytes.Equal(d.hash.Sum(nil), other.hash.Sum(nil)) {
		return errReadBack
	}
	return nil
}
