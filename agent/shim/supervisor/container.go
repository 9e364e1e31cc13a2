//go:build linux && cgo

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
	"github.com/holt-project/holt/internal/linux/thread"
)

// container is one container of the pod.
type container struct {
	name    string
	fork    *thread.Thread // forks its processes
	engine  engine         // nil before it is forked
	spec    *specs.Process // the template for exec'd processes
	process process        // nil before it is forked
	pid     int            // of process
	group   *cgroup.Group
	streams *streams
	oom     *cgroup.OOMWatch // nil without a memory controller
	exited  chan struct{}    // closed when the exit has been recorded and reported

	// transition serializes the container's start, updates and exit.
	transition sync.Mutex

	status protocol.ContainerStatus // guarded by containerTable.mu; its ID never changes
}

func (c *container) id() string { return c.name }

// newContainer sets up a container without starting its command. On failure, it leaves nothing behind.
func (s *Supervisor) newContainer(spec protocol.Container) (_ *container, err error) {
	c := &container{name: spec.ID, spec: spec.Spec.Process, group: s.group.Child(spec.ID), exited: make(chan struct{})}
	if c.streams, err = openStreams(s.dir, spec, &s.logPace); err != nil {
		return nil, protocol.Errorf(protocol.CodeRuntime, "container %s: %s", spec.ID, err)
	}
	if err := c.group.WithoutSwap(func() error { return s.forkContainer(c, spec) }); err != nil {
		code := protocol.CodeRuntime
		if coded, ok := errors.AsType[*protocol.Error](err); ok {
			code = coded.Code
		}
		err = errors.Join(err, s.discard(c, spec.ID))
		return nil, protocol.Errorf(code, "container %s: %s", spec.ID, err)
	}
	if err := s.recordCreation(c); err != nil {
		err = errors.Join(err, s.discard(c, spec.ID))
		return nil, protocol.Errorf(protocol.CodeInternal, "container %s: %s", spec.ID, err)
	}
	if c.oom, err = c.group.WatchOOM(); err != nil {
		s.log.Warn("cannot watch for OOM kills; they will be reported only when the container exits", "container", spec.ID, "error", err)
	} else {
		go s.watchOOM(c)
	}
	s.idleTimer.reset()
	return c, nil
}

// forkContainer has the engine create the container and its first process, which then waits to be started. If it fails, the
// caller must call discard.
func (s *Supervisor) forkContainer(c *container, spec protocol.Container) error {
	config, err := s.config(spec)
	if err != nil {
		return err
	}
	first, err := processOf(spec.Spec.Process)
	if err != nil {
		return err
	}
	first.Init = true
	c.streams.attach(first) // if stdin cannot be opened, the container starts without input
	c.fork = s.splitSeccomp(config)
	err = onForkThread(s, c, spec.Spec.Root.Path, func() (err error) {
		if c.engine, err = newEngine(s, spec.ID, config); err != nil {
			return err
		}
		return withCreationTimeout(c, config.Hooks, func() (err error) {
			c.process, err = c.engine.Start(first)
			return err
		})
	})
	if err != nil {
		return err
	}
	return c.streams.run()
}

// recordCreation sets a new container's PID and first status, and writes the status to disk.
func (s *Supervisor) recordCreation(c *container) error {
	pid, err := c.process.Pid()
	if err != nil {
		return err
	}
	c.pid = pid
	c.status = protocol.ContainerStatus{ID: c.id(), PID: pid, Status: protocol.Created, CreatedAt: time.Now().UTC()}
	return record.Write(s.recordPath(c.id()), c.status)
}

// discard undoes a creation that failed halfway. It runs every step, even if an earlier one fails.
func (s *Supervisor) discard(c *container, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	err := c.group.Kill(ctx)
	if c.process != nil {
		_, _ = c.process.Wait() // only reaps the killed process
	}
	if c.engine != nil {
		err = errors.Join(err, c.engine.Destroy())
	}
	return errors.Join(err, c.group.Remove(ctx), c.streams.abandon(), record.Remove(s.recordPath(id)))
}

// startContainer runs a created container's command.
func (s *Supervisor) startContainer(c *container) error {
	c.transition.Lock()
	defer c.transition.Unlock()
	next := s.containers.statusOf(c)
	if !next.StartedAt.IsZero() {
		return nil
	}
	if next.Status != protocol.Created {
		return protocol.Errorf(protocol.CodeState, "cannot start container %s: its process exited during setup", c.id())
	}
	next.StartedAt = time.Now().UTC()
	next.Status = protocol.Running
	if err := c.engine.Exec(); err != nil {
		return protocol.Errorf(protocol.CodeRuntime, "start container %s: %s", c.id(), err)
	}
	// The command is already running, so a failure to record that is only logged, and the start still succeeds.
	err := record.Write(s.recordPath(c.id()), next)
	s.containers.change(func() {
		next.OOMKilled = c.status.OOMKilled
		c.status = next
	})
	if err != nil {
		s.log.Error("cannot record the container's start on disk", "container", c.id(), "error", err)
	}
	return nil
}

// signal sends a signal to the first process. It does nothing if the container has exited.
func (c *container) signal(number int) error {
	select {
	case <-c.exited:
		return nil
	default:
	}
	err := c.engine.Signal(syscall.Signal(number))
	if err == nil || errors.Is(err, libcontainer.ErrNotRunning) || errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return protocol.Errorf(protocol.CodeInternal, "signal container %s: %s", c.id(), err)
}

// watchExit waits for the container to exit, and records the exit on disk before reporting it. No failure stops it. The
// container always counts as exited, and errors are reported in the Error field of its status.
func (s *Supervisor) watchExit(c *container) {
	defer close(c.exited)
	state, err := c.process.Wait()
	finished := time.Now().UTC()

	if state != nil { // Wait returned an error only because of the exit code
		err = nil
	}
	// If the container does not have its own PID namespace, its other processes are still running. On cgroup v1, they cannot
	// be killed during a pause.
	done := s.freezer.awaitThaw()
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	killErr := c.group.Kill(ctx)
	done()
	err = errors.Join(err, killErr, c.streams.drain())
	kills, oomErr := c.group.OOMKills()
	err = errors.Join(err, oomErr)
	if c.oom != nil {
		err = errors.Join(err, c.oom.Close())
	}

	c.transition.Lock()
	defer c.transition.Unlock()
	next := s.containers.statusOf(c)
	next.Status = protocol.Exited
	next.FinishedAt = finished
	next.OOMKilled = next.OOMKilled || kills > 0
	next.ExitCode, next.Signal = exitOf(state) // 255 if Wait failed
	if err != nil {
		next.Error = err.Error()
	}
	if err := record.Write(s.recordPath(c.id()), next); err != nil {
		next.Error = fmt.Sprintf("cannot record the exit on disk: %s", err)
		s.log.Error("cannot record the container's exit on disk", "container", c.id(), "error", err)
	}
	s.containers.change(func() { c.status = next })
	s.reaper.release(c.pid)
	s.idleTimer.reset()
}

// exitOf returns the exit code as a shell would report it, and the signal that killed the process, or 0.
func exitOf(state *os.ProcessState) (code, signal int) {
	if state == nil {
		return 255, 0
	}
	status, ok := state.Sys().(syscall.WaitStatus)
	if ok && status.Signaled() {
		return 128 + int(status.Signal()), int(status.Signal())
	}
	return state.ExitCode(), 0
}

// watchOOM reports OOM kills as they happen. It returns when the container exits.
func (s *Supervisor) watchOOM(c *container) {
	for c.oom.Wait() {
		s.containers.change(func() { c.status.OOMKilled = true })
	}
}
