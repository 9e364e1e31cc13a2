package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// OOMKills returns the number of OOM kills in the group. It is 0 for a group that does not exist or has no memory
// controller.
func (g *Group) OOMKills() (uint64, error) {
	dir, v2, ok := g.dirOf("memory")
	if !ok {
		return 0, nil
	}
	name := "memory.oom_control"
	if v2 {
		name = "memory.events"
	}
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return 0, ignoreGone(err)
	}
	return counter(data, oomKillKey)
}

// oomKillKey is the key of the OOM kill counter, in both v1 and v2.
const oomKillKey = "oom_kill"

// counter returns a value from lines of the form "key value". A missing key counts as 0.
func counter(data []byte, key string) (uint64, error) {
	for line := range strings.Lines(string(data)) {
		if count, found := strings.CutPrefix(line, key+" "); found {
			return strconv.ParseUint(strings.TrimSpace(count), 10, 64)
		}
	}
	return 0, nil
}

// OOMWatch waits for the kernel to run out of memory in a group.
type OOMWatch struct {
	file *os.File
	// check reads the file without blocking, and reports whether there was a new kill.
	check func(fd int) (bool, error)
}

// WatchOOM starts a watch, which waits in the Go runtime's poller and so does not occupy a thread. The group must exist and
// have a memory controller.
func (g *Group) WatchOOM() (*OOMWatch, error) {
	dir, v2, ok := g.dirOf("memory")
	if !ok {
		return nil, errors.New("cgroup: no memory controller is mounted")
	}
	if !v2 {
		return watchControl(dir)
	}
	return watchEvents(filepath.Join(dir, "memory.events"), oomKillKey)
}

// watchEvents watches a counter in an events file of v2. The kernel wakes the file's pollers at each change.
// inotify would take one of root's 128 instances for every container.
func watchEvents(path, key string) (*OOMWatch, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cgroup: %w", err)
	}
	var last uint64
	return &OOMWatch{file: file, check: func(fd int) (bool, error) {
		var buf [1024]byte
		n, err := unix.Pread(fd, buf[:], 0)
		if err != nil {
			return false, err
		}
		// After a parse error, count is 0 and grown is false. The error makes Wait return false.
		count, err := counter(buf[:n], key)
		grown := count > last
		last = count
		return grown, err
	}}, nil
}

// watchControl registers an eventfd with v1's memory.oom_control. The kernel
// signals it before it counts the kill, and once more when the group is removed.
func watchControl(dir string) (*OOMWatch, error) {
	control, err := os.Open(filepath.Join(dir, "memory.oom_control"))
	if err != nil {
		return nil, fmt.Errorf("cgroup: %w", err)
	}
	defer control.Close() // the registration holds its own reference
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("cgroup: eventfd: %w", err)
	}
	line := fmt.Sprintf("%d %d", fd, control.Fd())
	register := filepath.Join(dir, "cgroup.event_control")
	if err := os.WriteFile(register, []byte(line), 0); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("cgroup: watch memory.oom_control: %w", err)
	}
	return &OOMWatch{file: os.NewFile(uintptr(fd), register), check: func(fd int) (bool, error) {
		var count [8]byte
		if _, err := unix.Read(fd, count[:]); err != nil {
			return false, err
		}
		_, err := os.Lstat(register)
		return err == nil, err
	}}, nil
}

// Wait blocks until the kernel kills for lack of memory. It returns false once the watch is closed or the group is gone.
// Any other failure to read the events also returns false.
func (w *OOMWatch) Wait() bool {
	raw, err := w.file.SyscallConn()
	if err != nil {
		return false
	}
	killed := false
	// The poller is edge-triggered: it runs the function again at the next change, though an events file is always readable.
	err = raw.Read(func(fd uintptr) (done bool) {
		var err error
		killed, err = w.check(int(fd))
		failed := err != nil && !errors.Is(err, unix.EAGAIN)
		return killed || failed
	})
	return err == nil && killed
}

// Close stops the watch and unblocks Wait.
func (w *OOMWatch) Close() error { return w.file.Close() }
