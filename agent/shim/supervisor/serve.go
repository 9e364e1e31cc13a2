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

// Serve runs the pod that is described in dir until it is shut down. It calls
// ready once the socket answers; an error from ready (nobody waits any more)
// undoes everything.
func Serve(dir string, ahead *Ahead, log *slog.Logger, ready func() error) error {
	unix.Umask(0o022)                                    // whatever the caller's: programs in containers read their cgroups
	if err := os.Setenv("GOMAXPROCS", "1"); err != nil { // for what it starts: each does one thing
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
	s.beginJoin(own) // after limitPod, because no cgroup can be made during the move
	if err := becomeParent(log); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, protocol.RecordsIn), 0o700); err != nil {
		return err
	}
	s.quiet = quiet{time.AfterFunc(tidyAfter, func() {
		exitIfCleanedUp(lock)
		debug.FreeOSMemory()
	})}
	if s.deadline, err = newDeadline(pod.Until); err != nil {
		return errors.Join(err, unpinNamespaces(dir))
	}
	return s.run(ahead, ready)
}

// beginJoin moves the shim into its own cgroup in the background. The kernel makes such a move wait for an RCU grace period, up
// to 25 ms, in which the agent makes the pod's link and volumes. A creation and the shutdown wait for the move.
func (s *Supervisor) beginJoin(own *cgroup.Group) {
	s.creating.Lock()
	s.unjoined = own
	go func() {
		defer s.creating.Unlock()
		_ = s.join() // create repeats it, and reports the error
	}()
}

// join moves the shim into its own cgroup, unless it is there. s.creating is held.
func (s *Supervisor) join() error {
	if s.unjoined == nil {
		return nil
	}
	if err := s.unjoined.Add(os.Getpid()); err != nil {
		return protocol.Errorf(protocol.CodeInternal, "move the shim into its cgroup: %s", err)
	}
	s.unjoined = nil
	return nil
}

// lockDir takes the folder's lock, which the kernel frees when the process ends.
func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, protocol.LockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("another shim serves %s; attach to it: %w", dir, err)
	}
	if err := errors.Join(f.Truncate(0), number(f)); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// number writes this process's ID into the lock file, so the agent can collect a dead shim.
func number(f *os.File) error {
	_, err := f.WriteString(strconv.Itoa(os.Getpid()))
	return err
}

// exitIfCleanedUp ends the process if its lock file was removed. An agent of an older release does not know the shim's
// cgroup, so its Cleanup kills the containers and misses the shim. The folder may belong to another shim by now.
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
		log.Debug("keep the inherited oom score", "error", err)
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
	go s.reaper.run() // ends with the process
	server, err := listen(s)
	if err != nil {
		return errors.Join(err, unpinNamespaces(s.dir))
	}
	defer server.close()
	if err := ready(); err != nil {
		return errors.Join(fmt.Errorf("nobody waits for this shim: %w", err), s.shutdown(context.Background()))
	}
	s.quiet.wait() // starting up has used more than serving will
	for {
		select {
		case <-s.ended:
			return nil
		case <-s.deadline.passed:
			return s.deadline.end(s)
		case err := <-lost:
			if err != nil {
				return err // the agent finds a dead shim, and makes the pod anew
			}
		case <-signals:
			if err := s.shutdown(context.Background()); err != nil {
				s.log.Error("shut down after SIGTERM", "error", err)
				continue
			}
			s.end()
		}
	}
}

// prepare makes the namespaces that the containers share. If the first process of their PID namespace is lost, lost gets an
// error.
func (s *Supervisor) prepare(ahead *Ahead, lost chan<- error) error {
	shared := s.pod.SharePID && !s.pod.HostPID
	if s.pod.Users == nil {
		if err := makeNamespaces(s.dir, s.pod, ahead, 0); err != nil || !shared {
			return err
		}
	}
	first, err := startPause(s.fork, s.pod, s.dir)
	if err != nil {
		return err
	}
	go func() { lost <- first.wait() }() // ends with the process, which is ended here or by the shutdown
	if s.pod.Users != nil {
		err = makeNamespaces(s.dir, s.pod, ahead, first.pid)
	}
	if err == nil && shared { // containers can reach the pause, so it gets the pod's limits
		err = s.group.Child(protocol.HelperGroup).Add(first.pid)
	}
	if err != nil || !shared {
		first.end()
		return err
	}
	s.pause = first
	s.reaper.exclude(first.pid)
	return nil
}
