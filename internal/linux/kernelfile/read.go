package kernelfile

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Read is os.ReadFile without Go's poller. The kernel's files can be polled, so os.ReadFile doubles the system calls and wakes
// another thread.
func Read(path string) ([]byte, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	var chunk [4 << 10]byte
	text := []byte{}
	for {
		n, err := unix.Read(fd, chunk[:])
		switch {
		case errors.Is(err, unix.EINTR): // try again
		case err != nil:
			return nil, &os.PathError{Op: "read", Path: path, Err: err}
		case n == 0:
			return text, nil
		default:
			text = append(text, chunk[:n]...)
		}
	}
}
