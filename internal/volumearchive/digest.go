//go:build linux

package volumearchive

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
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

const (
	// pageSize is the unit in which zeros are recognized.
	pageSize = 4096
	// maxReadExtents bounds the memory for the extents of a file that is read from the disk. An archive lists fewer.
	maxReadExtents = 1 << 19
)

var errReadBack = errors.New("the data that was read back from the disk differs from the archive; check the node's disk")

// digest hashes entries so that the result does not depend on where a file system keeps holes. It is only compared within
// one extraction, and is not part of the archive.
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

// content hashes the pages of a file that overlap the extents, which must be sorted by offset. The rest of the file must be
// zeros. It passes these pages on to store in chunks, unless store is nil.
func (d digest) content(ctx context.Context, r io.ReaderAt, size int64, extents []extent,
	store func(chunk []byte, offset int64) error) error {
	var offset int64
	for _, e := range extents {
		offset = max(offset, e.offset&^(pageSize-1))
		restOfPage := -e.end() & (pageSize - 1)
		end := e.end() + min(restOfPage, size-e.end())
		for offset < end {
			if err := ctx.Err(); err != nil {
				return err
			}
			chunk := d.buf[:min(bufferSize, end-offset)]
			if _, err := r.ReadAt(chunk, offset); err != nil {
				return err
			}
			d.pages(chunk, offset)
			if store != nil {
				if err := store(chunk, offset); err != nil {
					return err
				}
			}
			offset += int64(len(chunk))
		}
	}
	return ctx.Err()
}

// pages hashes the pages that are not zeros, each with its offset.
func (d digest) pages(chunk []byte, offset int64) {
	var position [8]byte
	for page := range slices.Chunk(chunk, pageSize) {
		if !isZero(page) {
			binary.BigEndian.PutUint64(position[:], uint64(offset))
			d.hash.Write(position[:])
			d.hash.Write(page)
		}
		offset += pageSize
	}
}

// file hashes a file on the disk without reading its holes. It passes the data on to store, unless store is nil.
func (d digest) file(ctx context.Context, f *os.File, size int64, store func(chunk []byte, offset int64) error) error {
	extents, _, err := dataExtents(f, size, maxReadExtents)
	if err != nil {
		return err
	}
	return d.content(ctx, f, size, extents, store)
}

// readBack hashes a synced file. It drops the file's cache first, so that the bytes come from the disk.
func (d digest) readBack(ctx context.Context, f *os.File, size int64) error {
	if size > 0 {
		if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
			return fmt.Errorf("drop the cache of %s: %w", f.Name(), err)
		}
	}
	return d.file(ctx, f, size, nil)
}

func (d digest) compare(other digest) error {
	if !bytes.Equal(d.hash.Sum(nil), other.hash.Sum(nil)) {
		return errReadBack
	}
	return nil
}
