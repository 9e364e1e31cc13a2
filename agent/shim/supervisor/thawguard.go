//go:build linux && cgo

package supervisor

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/holt-project/holt/agent/shim/cgroup"
)

// ThawCommand is the argument that makes the shim's binary run GuardThaw.
const ThawCommand = "thaw"

// guardDelay is how long after the limit of a pause the guard steps in for a shim that hangs.
const guardDelay = time.Second

// thawGuard is a process that thaws the pod if the shim dies or hangs during a pause. On cgroup v1, frozen containers could
// otherwise not even die with their shim.
type thawGuard struct {
	cmd    *exec.Cmd
	stdin  io.Closer // the kernel closes it when the shim dies
	reaper *reaper
}

func startThawGuard(s *Supervisor, limit time.Duration) (*thawGuard, error) {
	cmd := exec.Command("/proc/self/exe", ThawCommand, s.group.Path(), (limit + guardDelay).String())
	cmd.Args[0] = os.Args[0] // package builtin recognizes the shim by its name
	cmd.Dir = "/"
	cmd.Stderr = os.Stderr
	// Until the process is excluded, the reaper would mistake it for an orphan.
	s.reaper.forking.RLock()
	defer s.reaper.forking.RUnlock()
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the process that guards the pause: %w", err)
	}
	s.reaper.exclude(cmd.Process.Pid)
	return &thawGuard{cmd: cmd, stdin: stdin, reaper: &s.reaper}, nil
}

// trigger makes the guard thaw the pod, and waits for it to exit.
func (g *thawGuard) trigger() error {
	defer g.reaper.release(g.cmd.Process.Pid)
	_ = g.stdin.Close() // closing a pipe does not fail
	if err := g.cmd.Wait(); err != nil {
		return fmt.Errorf("thaw the pod: %w", err)
	}
	return nil
}

// dismiss kills the guard. It waits for the exit, so that the guard cannot end a later pause.
func (g *thawGuard) dismiss() {
	defer g.reaper.release(g.cmd.Process.Pid)
	_ = g.cmd.Process.Kill() // fails only if it has already exited
	_ = g.cmd.Wait()         // the error only says that it was killed
}

// GuardThaw is the main function of a thawGuard. It thaws the cgroup at path when standard input is closed or the timeout
// has passed.
func GuardThaw(path, timeout string) error {
	delay, err := time.ParseDuration(timeout)
	if err != nil {
		return err
	}
	group, err := cgroup.Open(path)
	if err != nil {
		return err
	}
	shimGone := make(chan struct{})
	go func() { // runs at most until the process exits
		defer close(shimGone)
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	select {
	case <-shimGone:
	case <-time.After(delay):
	}
	return group.Thaw()
}
