package fdstore

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// execVariable lists the sockets that Exec has passed on, as FD=NAME with colons between them.
const execVariable = "HOLT_LISTEN_EXEC"

// kept holds this process's own copies of the stored sockets, by name. fds is nil until KeepForExec.
var kept struct {
	sync.Mutex
	fds map[string]int
}

// KeepForExec makes Take and Put keep a copy of each socket for Exec. systemd passes its copies only to a new process.
func KeepForExec() {
	kept.Lock()
	defer kept.Unlock()
	if kept.fds == nil {
		kept.fds = map[string]int{}
	}
}

// keep replaces the copy of a socket. A negative fd removes it.
// If it fails, the old copy is gone too.
func keep(name string, fd int) error {
	kept.Lock()
	defer kept.Unlock()
	if old, ok := kept.fds[name]; ok {
		_ = unix.Close(old) // nothing else uses this copy
		delete(kept.fds, name)
	}
	if fd < 0 || kept.fds == nil {
		return nil
	}
	duplicate, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, firstFD)
	if err != nil {
		return fmt.Errorf("duplicate the socket %s: %w", name, err)
	}
	kept.fds[name] = duplicate
	return nil
}

// Exec replaces this process with another program, in which Take returns the stored sockets. Exec returns only if it fails.
// The stored sockets may then be left inheritable, so the caller must exit instead of starting other programs.
func Exec(path string, args, env []string) error {
	kept.Lock()
	defer kept.Unlock()
	var entries []string
	for name, fd := range kept.fds {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0); err != nil {
			return fmt.Errorf("make the socket %s inheritable: %w", name, err)
		}
		entries = append(entries, strconv.Itoa(fd)+"="+name)
	}
	return syscall.Exec(path, args, append(env, execVariable+"="+strings.Join(entries, ":")))
}

func passedByExec() map[string]int {
	fds := map[string]int{}
	for entry := range strings.SplitSeq(os.Getenv(execVariable), ":") {
		number, name, _ := strings.Cut(entry, "=")
		// A malformed entry is skipped, including the empty one that an unset variable yields.
		if fd, err := strconv.Atoi(number); err == nil {
			fds[name] = fd
		}
	}
	return fds
}
