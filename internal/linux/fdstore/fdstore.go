package fdstore

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// parentVariable replaces LISTEN_PID for the child of a Relay, which cannot know the child's PID in advance.
	parentVariable = "HOLT_LISTEN_PARENT"
	firstFD        = 3

	putPrefix    = "FDSTORE=1\nFDNAME="
	removePrefix = "FDSTOREREMOVE=1\nFDNAME="
)

// Take returns the stored files by name. Only the first call returns any. Call it before starting any child process, which
// would otherwise inherit the files.
func Take() map[string]*os.File {
	ours := os.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()) || os.Getenv(parentVariable) == strconv.Itoa(os.Getppid())
	count := os.Getenv("LISTEN_FDS")
	names := strings.Split(os.Getenv("LISTEN_FDNAMES"), ":")
	fds := passedByExec()
	for _, variable := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES", parentVariable, execVariable} {
		_ = os.Unsetenv(variable) // the name is valid
	}
	if ours && count == strconv.Itoa(len(names)) {
		for i, name := range names {
			fds[name] = firstFD + i
		}
	}
	files := map[string]*os.File{}
	for name, fd := range fds {
		unix.CloseOnExec(fd)
		_ = keep(name, fd) // a process that has just started has not run out of descriptors
		files[name] = os.NewFile(uintptr(fd), name)
	}
	return files
}

// Put stores a socket. The socket then stays open until Remove, even if this process closes it.
func Put(name string, socket syscall.Conn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	// keep serves Exec and notify serves the supervisor. Both are tried, so after an error one of them may hold the socket.
	var sendErr error
	err = raw.Control(func(fd uintptr) {
		keepErr := keep(name, int(fd))
		notifyErr := notify(putPrefix+name, unix.UnixRights(int(fd)))
		sendErr = errors.Join(keepErr, notifyErr)
	})
	return errors.Join(err, sendErr)
}

// Remove closes the stored copy of a socket.
func Remove(name string) error { return errors.Join(keep(name, -1), notify(removePrefix+name, nil)) }

func notify(message string, rights []byte) error {
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket to the supervisor: %w", err)
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &unix.Timeval{Sec: 1}); err != nil {
		return fmt.Errorf("set the timeout for notifying the supervisor: %w", err)
	}
	for {
		err := unix.Sendmsg(fd, []byte(message), rights, &unix.SockaddrUnix{Name: address}, 0)
		if err == nil {
			return nil
		}
		// Retry only if a signal interrupted the call.
		if !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("notify the supervisor: %w", err)
		}
	}
}
