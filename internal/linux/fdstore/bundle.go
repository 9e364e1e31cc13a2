package fdstore

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// fdsPerMessage is the kernel's SCM_MAX_FD.
	fdsPerMessage = 253
	// bundleBuffer has room for the messages of several million descriptors.
	bundleBuffer = 32 << 20
)

// Bundle holds any number of file descriptors, and data that describes them. It uses only one slot in the store.
//
// A stored bundle is a Unix socket whose unread messages carry the descriptors. The first is a memory file with Data.
type Bundle struct {
	Data []byte
	FDs  []int
}

// Close closes this process's copies of the descriptors.
func (b Bundle) Close() {
	for _, fd := range b.FDs {
		_ = unix.Close(fd) // sockets report nothing here
	}
}

// PutBundle stores copies of the bundle's descriptors. The caller still closes the bundle.
func PutBundle(name string, b Bundle) error {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create the bundle's memory file: %w", err)
	}
	data := os.NewFile(uintptr(fd), name)
	defer data.Close()
	if _, err := data.Write(b.Data); err != nil {
		return err
	}
	// Other kinds of sockets report a hang-up when the sender closes, and systemd then drops them.
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("create the bundle's socket pair: %w", err)
	}
	sender := ends[0]
	receiver := os.NewFile(uintptr(ends[1]), name)
	defer unix.Close(sender)
	defer receiver.Close()
	_ = unix.SetsockoptInt(sender, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, bundleBuffer) // needs root; if the buffer is too small, Sendmsg fails
	for fds := range slices.Chunk(append([]int{fd}, b.FDs...), fdsPerMessage) {
		if err := unix.Sendmsg(sender, []byte{0}, unix.UnixRights(fds...), nil, unix.MSG_DONTWAIT); err != nil {
			return fmt.Errorf("queue the bundle's descriptors: %w", err)
		}
	}
	return Put(name, receiver)
}

// OpenBundle reads the bundle from a file that Take has returned. It closes the file and removes it from the store.
func OpenBundle(file *os.File) (b Bundle, err error) {
	defer file.Close()
	// Remove the bundle from the store even if it cannot be read. After any error, the received descriptors are closed.
	b.FDs, err = receiveAll(int(file.Fd()))
	_ = Remove(file.Name()) // if this fails, the emptied bundle keeps nothing open
	if err == nil && len(b.FDs) == 0 {
		err = errors.New("an earlier process has already read the bundle")
	}
	if err == nil {
		data := os.NewFile(uintptr(b.FDs[0]), file.Name())
		defer data.Close()
		b.FDs = b.FDs[1:]
		b.Data, err = io.ReadAll(io.NewSectionReader(data, 0, math.MaxInt64))
	}
	if err != nil {
		b.Close()
		return Bundle{}, err
	}
	return b, nil
}

// receiveAll returns the descriptors of all queued messages. On error, it still returns those received so far.
func receiveAll(socket int) (all []int, err error) {
	control := make([]byte, unix.CmsgSpace(4*fdsPerMessage))
	for {
		_, size, flags, _, err := unix.Recvmsg(socket, []byte{0}, control, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
		if errors.Is(err, unix.EAGAIN) {
			return all, nil
		} else if err != nil {
			return all, fmt.Errorf("receive the bundle's descriptors: %w", err)
		}
		fds, _ := parseControl(control[:size]) // the second result says whether the sender is trusted, and is not an error
		all = append(all, fds...)
		if flags&unix.MSG_CTRUNC != 0 {
			return all, fmt.Errorf("receive the bundle's descriptors: %w", unix.EMFILE)
		}
	}
}
