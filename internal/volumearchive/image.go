//go:build linux

package volumearchive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// WriteImage writes the archive of a block device or a disk image. After an error, w has an incomplete archive.
func WriteImage(w io.Writer, image *os.File) error {
	size, err := image.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	// newWriter buffers the first header. If writing that fails, entry or close returns the error.
	out := newWriter(w, imageFormat)
	if err := out.entry(&tar.Header{Name: "volume.img", Typeflag: tar.TypeReg, Mode: 0o600, Size: size, ModTime: time.Now()}, image); err != nil {
		return err
	}
	return out.close()
}

// ErrTooLarge means that ExtractImage has written nothing, because the image does not fit. Its text is the next step.
var ErrTooLarge = errors.New("raise the claim's request")

// ExtractImage overwrites a block device or a disk image, syncs it, and verifies it by reading it back. Any space beyond
// the end of the archived image is zeroed. After an error other than ErrTooLarge or ErrWrongMode, the content is undefined.
func (r *Reader) ExtractImage(ctx context.Context, image *os.File) error {
	if err := r.CheckMode(true); err != nil {
		return err
	}
	room, err := image.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	sent := newDigest()
	stored := newDigest()
	old := make([]byte, bufferSize)
	store := func(chunk []byte, offset int64) error { // an unwritten part of a preallocated image stays unwritten
		if _, err := image.ReadAt(old[:len(chunk)], offset); err != nil || bytes.Equal(old[:len(chunk)], chunk) {
			return err
		}
		_, err := image.WriteAt(chunk, offset)
		return err
	}
	entries := 0
	err = r.each(func(h *tar.Header, content *content) error {
		entries++
		if entries > 1 {
			return damaged(errors.New("it has more than one image"))
		}
		if h.Size > room {
			return fmt.Errorf("it has %d bytes, but the volume has only %d; %w", h.Size, room, ErrTooLarge)
		}
		// Visit the old data too, because it must be zeroed where the archive has holes.
		oldExtents, _, err := dataExtents(image, room, maxReadExtents)
		if err != nil {
			return err
		}
		extents := slices.Concat(oldExtents, content.extents)
		slices.SortFunc(extents, func(a, b extent) int { return cmp.Compare(a.offset, b.offset) })
		return sent.content(ctx, content, room, extents, store)
	})
	if err != nil {
		return err
	}
	if entries == 0 {
		return damaged(errors.New("it has no image"))
	}
	if err := image.Sync(); err != nil {
		return err
	}
	if err := stored.readBack(ctx, image, room); err != nil {
		return err
	}
	return sent.compare(stored)
}

// Blank reports whether a block device has only zeros.
func Blank(ctx context.Context, image *os.File) (bool, error) {
	size, err := image.Seek(0, io.SeekEnd)
	if err != nil {
		return false, err
	}
	hasData := errors.New("data")
	err = newDigest().file(ctx, image, size, func(chunk []byte, _ int64) error {
		if !isZero(chunk) {
			return hasData
		}
		return nil
	})
	if err == hasData {
		return false, nil
	}
	return err == nil, err
}
