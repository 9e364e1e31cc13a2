package localcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/upgrade"
)

// child is a host's process that this handle started.
type child struct {
	done chan struct{} // closed after the process was reaped
	err  error         // the result of Wait; read it only after done is closed
}

// spawn starts a host's process inside its namespace and cgroups, detached from this process's terminal and session.
func (h *host) spawn() error {
	log, err := os.OpenFile(h.paths.logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	// The child writes through its own descriptor, so an error from closing this one loses nothing.
	defer func() { _ = log.Close() }()
	cmd := exec.Command(h.Command[0], h.Command[1:]...)
	cmd.Dir = "/"
	// A development build looks for restic beside itself, but an upgraded host runs a binary in another directory.
	searchPath := append(filepath.SplitList(os.Getenv("PATH")), filepath.Dir(h.Command[0]))
	cmd.Env = append(os.Environ(), "PATH="+strings.Join(searchPath, ":"))
	cmd.Env = append(cmd.Env, h.env...)
	// The hosts share one binary, so holt upgrade gives each host its own.
	upgraded := filepath.Join(h.paths.dir, "holt")
	cmd.Env = append(cmd.Env, upgrade.InstallVariable+"="+upgraded)
	cmd.Env = append(cmd.Env, upgrade.KeyFileVariable+"="+h.paths.upgradeKeys)
	cmd.Env = append(cmd.Env, clusterrecord.Variable+"="+h.paths.clusterRecord)
	// If there is no such file, or it cannot be checked, the host runs the shared binary.
	if _, err := os.Stat(upgraded); err == nil {
		cmd.Path = upgraded
	}
	cmd.Stdout = log
	cmd.Stderr = log
	err = onDisposableThread(func() error {
		cgroupDir, err := h.groups.enter(filepath.Join(h.cgroup, mainCgroup))
		if cgroupDir != nil {
			defer func() { _ = cgroupDir.Close() }()
		}
		if err != nil {
			return err
		}
		ns, err := netns.GetFromName(h.NetNS)
		if err != nil {
			return fmt.Errorf("opening the network namespace %s: %w", h.NetNS, err)
		}
		defer func() { _ = ns.Close() }()
		if err := unix.Setns(int(ns), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("entering the network namespace %s: %w", h.NetNS, err)
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if cgroupDir != nil {
			cmd.SysProcAttr.UseCgroupFD = true
			cmd.SysProcAttr.CgroupFD = int(cgroupDir.Fd())
		}
		return cmd.Start()
	})
	if err != nil {
		return fmt.Errorf("starting %s: %w", h.Name, err)
	}
	c := &child{done: make(chan struct{})}
	h.mu.Lock()
	h.child = c
	h.mu.Unlock()
	h.reapers.Go(func() {
		// exitError reports this result.
		c.err = cmd.Wait()
		close(c.done)
	})
	c.awaitCommandLine(cmd.Process.Pid)
	return nil
}

// awaitCommandLine waits until the kernel has finished the child's exec. Until then its command line is empty, although Start has
// returned, and mainPID would take the host for stopped.
func (c *child) awaitCommandLine(pid int) {
	for {
		if line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err != nil || len(line) > 0 {
			return
		}
		select {
		case <-c.done:
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// lastChild returns the process that this handle started last for the host, or nil.
func (h *host) lastChild() *child {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.child
}

// reaped returns once the last process that this handle started for the host was reaped.
func (h *host) reaped(ctx context.Context) error {
	c := h.lastChild()
	if c == nil {
		return nil
	}
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// exitError returns an error if this handle started the host's process and that process has exited.
func (h *host) exitError() error {
	c := h.lastChild()
	if c == nil {
		return nil
	}
	select {
	case <-c.done:
		reason := "exit status 0"
		if c.err != nil {
			reason = c.err.Error()
		}
		// blame attaches the last lines of the host's log, or nothing if the log cannot be read.
		return h.blame(fmt.Errorf("its process exited: %s", reason))
	default:
		return nil
	}
}

// mainPID returns the PID of a host's holt process, or 0 if it is not running. A forked child has the same command line
// until it calls exec, so mainPID picks the oldest match.
func (h *host) mainPID() (int, error) {
	pids, err := h.groups.pids(filepath.Join(h.cgroup, mainCgroup))
	if err != nil {
		return 0, err
	}
	oldest := 0
	oldestStart := uint64(0)
	for _, pid := range pids {
		// A process whose command line cannot be read has exited, and is skipped too.
		if !runsCommand(pid, h.Command) {
			continue
		}
		start, err := startTime(pid)
		if err != nil {
			continue // it has exited
		}
		if oldest == 0 || start < oldestStart {
			oldest = pid
			oldestStart = start
		}
	}
	return oldest, nil
}

// runsCommand reports whether the process has this command line. It returns false if that cannot be read.
func runsCommand(pid int, command []string) bool {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return err == nil && string(bytes.TrimSuffix(data, []byte{0})) == strings.Join(command, "\x00")
}

// startTime is in clock ticks since boot: field 22 of proc_pid_stat(5).
func startTime(pid int) (uint64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	// The second field is the program's name, in parentheses, and may hold spaces and parentheses.
	_, rest, _ := strings.Cut(string(data[bytes.LastIndexByte(data, ')'):]), " ")
	fields := strings.Fields(rest)
	var start uint64
	if len(fields) < 20 {
		return 0, errors.New("unexpected format of /proc/PID/stat")
	}
	_, err = fmt.Sscan(fields[19], &start)
	return start, err
}

// signalMain sends a signal to a host's holt process and waits until it has exited.
func (h *host) signalMain(ctx context.Context, signal unix.Signal) error {
	pid, err := h.mainPID()
	if err != nil {
		return err
	}
	if pid == 0 {
		return fmt.Errorf("%s: %w", h.Name, ErrNotRunning)
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("process %d of %s: %w", pid, h.Name, err)
	}
	defer func() { _ = unix.Close(fd) }()
	// The PID could have been reused before the pidfd was opened, so check that it is still the right process. If its
	// command line cannot be read, it counts as not running.
	if !runsCommand(pid, h.Command) {
		return fmt.Errorf("%s: %w", h.Name, ErrNotRunning)
	}
	if err := unix.PidfdSendSignal(fd, signal, nil, 0); err != nil {
		return fmt.Errorf("sending %s to process %d of %s: %w", unix.SignalName(signal), pid, h.Name, err)
	}
	if err := waitPidfd(ctx, fd); err != nil {
		return err
	}
	return h.awaitForkedChild(ctx)
}

// awaitForkedChild waits for a child that the holt process forked just before it exited. Until that child has executed its own
// program, it has holt's command line, so the host would seem to be running.
func (h *host) awaitForkedChild(ctx context.Context) error {
	child, err := h.mainPID()
	if err != nil || child == 0 {
		return err
	}
	return poll(ctx, func() (bool, error) { return !runsCommand(child, h.Command), nil })
}

// waitPidfd waits until a process has exited. It checks ctx several times a second.
func waitPidfd(ctx context.Context, fd int) error {
	const checkInterval = 100 * time.Millisecond
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(checkInterval.Milliseconds()))
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("waiting for the process to exit: %w", err)
		}
		if n > 0 {
			return nil
		}
	}
}
