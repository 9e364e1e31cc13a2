//go:build linux && cgo

package supervisor

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
	"github.com/holt-project/holt/internal/linux/thread"
)

// killTimeout limits how long killed processes may take to exit. If one is stuck in the kernel, the operation fails and can
// be retried.
const killTimeout = 30 * time.Second

// idleDelay is how long a shim must be idle before it returns memory to the kernel.
const idleDelay = 10 * time.Second

// idleTimer returns memory to the kernel once the shim has been idle for idleDelay.
type idleTimer struct{ timer *time.Timer }

// reset restarts the timer. Call it after any work that allocates a lot.
func (t idleTimer) reset() { t.timer.Reset(idleDelay) }

// Supervisor holds one pod.
type Supervisor struct {
	dir   string
	pod   protocol.Pod
	group *cgroup.Group
	log   *slog.Logger
	fork  *thread.Thread // forks the pause, and the containers that filtered does not fork
	ended chan struct{}  // closed by end
	pause *pause         // nil unless the containers share a PID namespace; set before anything is served

	filtered *thread.Thread // forks containers with the default seccomp profile, unless it is nil; set before anything is served
	deadline *deadline      // set before anything is served

	endOnce   sync.Once
	idleTimer idleTimer // set before anything is served
	logPace   crilog.Pace

	reaper     reaper
	freezer    freezer
	containers *containerTable

	// creating orders creations, removals and the shutdown.
	creating sync.Mutex
	closed   bool // guarded by creating; true once the shutdown has begun
	// pendingCgroup is the shim's own cgroup until the shim is in it; guarded by creating.
	pendingCgroup *cgroup.Group
}

func newSupervisor(dir string, pod protocol.Pod, group *cgroup.Group, log *slog.Logger) *Supervisor {
	return &Supervisor{
		dir: dir, pod: pod, group: group, log: log,
		fork:       newThread(),
		ended:      make(chan struct{}),
		containers: newContainerTable(),
		freezer:    freezer{changed: make(chan struct{})},
		reaper:     reaper{wake: make(chan os.Signal, 1)},
	}
}

// state returns a copy of the current state, and a channel that is closed at the next change.
func (s *Supervisor) state() (protocol.State, <-chan struct{}) {
	all, changed := s.containers.statuses()
	state := protocol.State{PodUID: s.pod.UID, ShimPID: os.Getpid(), ShimVersion: protocol.Version, CanPause: s.canPause(), Containers: all}
	return state, changed
}

func (s *Supervisor) recordPath(id string) string {
	return filepath.Join(s.dir, protocol.RecordsIn, id+".json")
}

// create creates a container, unless one with that ID exists.
func (s *Supervisor) create(spec protocol.Container) error {
	if err := spec.Validate(); err != nil {
		return protocol.Errorf(protocol.CodeInvalid, "%s", err)
	}
	done := s.freezer.awaitThaw()
	defer done()
	s.creating.Lock()
	defer s.creating.Unlock()
	if s.closed {
		return protocol.Errorf(protocol.CodeState, "the pod is being shut down")
	}
	if s.containers.find(spec.ID) != nil {
		return nil
	}
	if err := s.join(); err != nil {
		return err
	}
	// Until the first process is excluded, the reaper would mistake it for an orphan.
	s.reaper.forking.RLock()
	defer s.reaper.forking.RUnlock()
	c, err := s.newContainer(spec)
	if err != nil {
		return err
	}
	s.reaper.exclude(c.pid)
	s.containers.add(c)
	go s.watchExit(c)
	return nil
}

// start runs the command of a created container.
func (s *Supervisor) start(id string) error {
	c := s.containers.find(id)
	if c == nil {
		return notFound(id)
	}
	done := s.freezer.awaitThaw()
	defer done()
	return s.startContainer(c)
}

// signal sends a signal to the first process of a container.
func (s *Supervisor) signal(id string, number int) error {
	if number < 1 || number > 64 {
		return protocol.Errorf(protocol.CodeInvalid, "container %s: invalid signal number %d", id, number)
	}
	c := s.containers.find(id)
	if c == nil {
		return notFound(id)
	}
	done := s.freezer.interrupt("container " + id + " had to be sent a signal")
	defer done()
	return c.signal(number)
}

// remove deletes an exited container. An unknown container counts as already removed. If the removal fails, the container
// stays listed, so that the agent can try again.
func (s *Supervisor) remove(id string) error {
	done := s.freezer.awaitThaw()
	defer done()
	s.creating.Lock()
	defer s.creating.Unlock()
	c := s.containers.find(id)
	if c == nil {
		return nil
	}
	if s.containers.statusOf(c).Status != protocol.Exited {
		return protocol.Errorf(protocol.CodeState, "container %s has not exited; signal it first", id)
	}
	<-c.exited // the exit was already reported, so this is about to be closed
	if err := s.destroy(c); err != nil {
		return err
	}
	s.containers.remove(c)
	return nil
}

// destroy removes what an exited container left on the machine. It runs every step, even if an earlier one fails.
func (s *Supervisor) destroy(c *container) error {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	err := errors.Join(c.engine.Destroy(), c.group.Kill(ctx), c.group.Remove(ctx),
		c.streams.removeStdin(), record.Remove(s.recordPath(c.id())))
	if err != nil {
		return protocol.Errorf(protocol.CodeInternal, "remove container %s: %s", c.id(), err)
	}
	return nil
}

// shutdown kills and removes every container, and releases the namespaces. It can be retried after a failure. After it
// succeeds, the caller calls end.
func (s *Supervisor) shutdown(ctx context.Context) error {
	done := s.freezer.interrupt("the pod is being shut down")
	defer done()
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	s.creating.Lock()
	s.closed = true
	s.creating.Unlock()
	state, _ := s.state() // the second result is a channel for changes, not an error
	for _, status := range state.Containers {
		c := s.containers.find(status.ID)
		if c == nil {
			continue
		}
		if err := c.group.Kill(ctx); err != nil {
			return err
		}
		select {
		case <-c.exited:
		case <-ctx.Done():
			return protocol.Errorf(protocol.CodeInternal, "container %s did not exit in time", status.ID)
		}
		if err := s.remove(status.ID); err != nil {
			return err
		}
	}
	if s.pause != nil {
		s.pause.end()
	}
	return unpinNamespaces(s.dir)
}

// end lets run return, after a complete shutdown.
func (s *Supervisor) end() { s.endOnce.Do(func() { close(s.ended) }) }

func notFound(id string) error {
	return protocol.Errorf(protocol.CodeNotFound, "no container %q in this pod", id)
}
