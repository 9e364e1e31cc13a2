//go:build linux && cgo

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
)

// Serve runs the pod that dir describes until it is shut down. It calls ready once the socket accepts requests. If ready
// fails, the agent has stopped waiting, and Serve undoes everything. After any error the process must exit, and the agent's
// Cleanup removes the cgroups and files that are left.
func Serve(dir string, ahead *Ahead, log *slog.Logger, ready func() error) error {
	unix.Umask(0o022)                                    // override the agent's umask, because programs in containers read their cgroups
	if err := os.Setenv("GOMAXPROCS", "1"); err != nil { // for child processes, which each do only one thing
		return err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	var pod protocol.Pod
	if err := record.Read(filepath.Join(dir, protocol.PodFile), &pod); err != nil {
		return fmt.Errorf("read the pod: %w", err)
	}
	if err := pod.Validate(); err != nil {
		return err
	}
	group, err := cgroup.Open(pod.CgroupParent)
	if err != nil {
		return err
	}
	own, err := cgroup.Open(pod.GroupOfShim())
	if err != nil {
		return err
	}
	if err := limitPod(group, pod.Resources); err != nil {
		return err
	}
	s := newSupervisor(dir, pod, group, log)
	s.filtered = ahead.filtered
	// The move runs in the background. If it fails, creating a container repeats it and reports the error.
	s.startJoin(own) // after limitPod, because no cgroup can be created during the move
	if err := becomeParent(log); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, protocol.RecordsIn), 0o700); err != nil {
		return err
	}
	s.idleTimer = idleTimer{time.AfterFunc(idleDelay, func() {
		exitIfCleanedUp(lock) // does nothing if the lock file cannot be examined
		debug.FreeOSMemory()
	})}
	if s.deadline, err = newDeadline(pod.Until); err != nil {
		return errors.Join(err, unpinNamespaces(dir))
	}
	return s.run(ahead, ready)
}

// startJoin moves the shim into its own cgroup in the background. The kernel makes such a move wait for an RCU grace
// period, up to 25 ms, in which the agent creates the pod's link and volumes. A creation and the shutdown wait for the
// move.
func (s *Supervisor) startJoin(own *cgroup.Group) {
	s.creating.Lock()
	s.pendingCgroup = own
	go func() {
		defer s.creating.Unlock()
		_ = s.join() // create repeats it, and reports the error
	}()
}

// join moves the shim into its own cgroup, unless it is already there. The caller must hold s.creating.
func (s *Supervisor) join() error {
	if s.pendingCgroup == nil {
		return nil
	}
	if err := s.pendingCgroup.Add(os.Getpid()); err != nil {
		return protocol.Errorf(protocol.CodeInternal, "move the shim into its cgroup: %s", err)
	}
	s.pendingCgroup = nil
	return nil
}

// lockDir takes the directory's lock, which the kernel frees when the process exits.
func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, protocol.LockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("another shim is already using %s; attach to that shim instead: %w", dir, err)
	}
	if err := writePID(f); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// writePID replaces the lock file's content with this process's ID, so that the agent can reap a dead shim.
func writePID(f *os.File) error {
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err := f.WriteString(strconv.Itoa(os.Getpid()))
	return err
}

// exitIfCleanedUp exits if its lock file was removed. No agent can find the shim after that, and the directory
// may belong to another shim by now.
func exitIfCleanedUp(lock *os.File) {
	var stat unix.Stat_t
	if unix.Fstat(int(lock.Fd()), &stat) == nil && stat.Nlink == 0 {
		os.Exit(1)
	}
}

// becomeParent adopts orphans of containers that share the host's processes,
// and makes the kernel prefer other victims when memory is short.
func becomeParent(log *slog.Logger) error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("become subreaper: %w", err)
	}
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("-998"), 0); err != nil {
		log.Debug("cannot lower the OOM score; keeping the inherited one", "error", err)
	}
	return nil
}

// run serves until a shutdown by request or by SIGTERM.
func (s *Supervisor) run(ahead *Ahead, ready func() error) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGTERM)
	defer signal.Stop(signals)
	// These signals are caught and dropped. If they were ignored, every container would inherit that.
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP, unix.SIGINT, unix.SIGPIPE)

	lost := make(chan error, 1)
	if err := s.prepare(ahead, lost); err != nil {
		return errors.Join(err, unpinNamespaces(s.dir))
	}
	go s.reaper.run() // runs until the process exits
	server, err := listen(s)
	if err != nil {
		return errors.Join(err, unpinNamespaces(s.dir))
	}
	defer server.close()
	if err := ready(); err != nil {
		return errors.Join(fmt.Errorf("the agent stopped waiting for this shim: %w", err), s.shutdown(context.Background()))
	}
	s.idleTimer.reset() // startup used more memory than serving will
	for {
		select {
		case <-s.ended:
			return nil
		case <-s.deadline.passed:
			return s.deadline.expire(s)
		case err := <-lost:
			if err != nil {
				return err // the agent finds a dead shim, and recreates the pod
			}
		case <-signals:
			if err := s.shutdown(context.Background()); err != nil {
				s.log.Error("cannot shut down after SIGTERM", "error", err)
				continue
			}
			s.end()
		}
	}
}

// prepare creates the namespaces that the containers share. If the pause process later exits unexpectedly, its error is
// sent to lost. If it fails, no pause process is left running, but the caller must call unpinNamespaces.
func (s *Supervisor) prepare(ahead *Ahead, lost chan<- error) error {
	sharePID := s.pod.SharePID && !s.pod.HostPID
	if s.pod.Users == nil {
		if err := createNamespaces(s.dir, s.pod, ahead, 0); err != nil || !sharePID {
			return err
		}
	}
	first, err := startPause(s.fork, s.pod, s.dir)
	if err != nil {
		return err
	}
	go func() { lost <- first.wait() }() // returns when the process is killed, below or at shutdown
	if s.pod.Users != nil {
		if err := createNamespaces(s.dir, s.pod, ahead, first.pid); err != nil {
			first.end()
			return err
		}
	}
	if !sharePID {
		first.end() // it was needed only to create the namespaces
		return nil
	}
	// Containers can reach the pause process, so it gets the pod's limits.
	if err := s.group.Child(protocol.HelperGroup).Add(first.pid); err != nil {
		first.end()
		return err
	}
	s.pause = first
	s.reaper.exclude(first.pid)
	return nil
}
