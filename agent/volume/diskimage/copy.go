package diskimage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// ErrNoReflink means that the host's file system cannot share blocks between two files.
var ErrNoReflink = errors.New("the node's file system does not support reflinks")

// Reflink returns an unlinked file that is a point-in-time copy of the image. It is fast because it copies no data, but
// every write to the image needs new blocks until the file is closed. The path scratch is used briefly. It returns
// ErrNoReflink if the file system cannot create such a copy.
func Reflink(path, scratch string) (*os.File, error) {
	from, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	to, err := recreate(scratch)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(scratch); err != nil {
		to.Close()
		return nil, err
	}
	err = unix.IoctlFileClone(int(to.Fd()), int(from.Fd()))
	if err == nil {
		return to, nil
	}
	to.Close()
	switch err {
	case unix.EOPNOTSUPP, unix.ENOTTY, unix.EXDEV, unix.EINVAL:
		return nil, ErrNoReflink
	}
	return nil, fmt.Errorf("create a reflink of %s: %w", path, err)
}

// CanReflink reports whether Reflink works in the directory of scratch.
// Any error, even a temporary one, makes the answer false.
func CanReflink(scratch string) bool {
	empty, err := recreate(scratch)
	if err != nil {
		return false
	}
	defer empty.Close()
	f, err := Reflink(scratch, scratch)
	if err != nil {
		return false
	}
	return f.Close() == nil
}

// OpenDevice opens a block device for Copy. It bypasses the device's cache, which misses the writes of a mounted file system.
func OpenDevice(device string) (*os.File, error) {
	return os.OpenFile(device, os.O_RDONLY|unix.O_DIRECT, 0)
}

const chunkSize = 1 << 20

// Copy writes the content of a file or device into a new image, which is all zeros. It reads only the written parts of a file.
// If it fails, the image is incomplete, and the caller must discard it.
func Copy(ctx context.Context, to, from *os.File) error {
	size, err := from.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	room, err := to.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if room < size {
		return errors.New("the source has grown since the copy was started")
	}

	memory, err := unix.Mmap(-1, 0, 2*chunkSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE) // aligned for O_DIRECT
	if err != nil {
		return fmt.Errorf("allocate a buffer for the copy: %w", err)
	}
	defer func() { _ = unix.Munmap(memory) }() // fails only for a range that is not mapped
	buffer := memory[:chunkSize]
	zeros := memory[chunkSize:]
	// The advice only affects speed and caching, so the copy is correct even if these two calls fail.
	_ = unix.Fadvise(int(from.Fd()), 0, 0, unix.FADV_RANDOM) // unwritten blocks count as data once they are read ahead
	defer func() { _ = unix.Fadvise(int(from.Fd()), 0, 0, unix.FADV_DONTNEED) }()
	for at := int64(0); at < size && ctx.Err() == nil; at += chunkSize {
		// Skip holes. ENXIO means that no data is left. After any other error, the chunk is simply read.
		if data, err := unix.Seek(int(from.Fd()), at, unix.SEEK_DATA); err == unix.ENXIO {
			break
		} else if err == nil { // a device has no holes
			at = data - data%chunkSize
		}
		part := buffer[:min(chunkSize, size-at)]
		if _, err := from.ReadAt(part, at); err != nil {
			return err
		}
		if bytes.Equal(part, zeros[:len(part)]) {
			continue
		}
		if _, err := to.WriteAt(part, at); err != nil {
			return err
		}
	}
	return ctx.Err()
}
