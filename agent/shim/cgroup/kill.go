package cgroup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/sleep"
)

// pidfdWait bounds one wait for a killed process, so that a cancelled context
// is noticed while a process sits in an uninterruptible call.
const pidfdWait = 200 * time.Millisecond

// Kill ends every process of the group and below it with SIGKILL and returns
// when none is left, or with the context's error. Processes that fork while
// they are being killed are caught in the next round.
func (g *Group) Kill(ctx context.Context) error {
	for {
		if err := g.thaw(); err != nil {
			return err
		}
		pids, err := g.Processes()
		if err != nil {
			return err
		}
		if len(pids) == 0 {
			return nil
		}
		if err := g.killEach(ctx, pids); err != nil {
			return err
		}
	}
}

// SendKill sends SIGKILL to every process of the group and below it, and waits for no process to end.
// A process with that signal cannot fork, so the rounds end.
func (g *Group) SendKill() error {
	for sent := map[int]bool{}; ; {
		pids, err := g.Processes()
		pids = slices.DeleteFunc(pids, func(pid int) bool { return sent[pid] })
		if err != nil || len(pids) == 0 {
			return errors.Join(err, g.thaw())
		}
		for _, pid := range pids {
			if err := g.killOne(pid, 0); err != nil {
				return err
			}
			sent[pid] = true
		}
	}
}

// killEach is one round of killing. It fails if the context leaves no time for another round.
func (g *Group) killEach(ctx context.Context, pids []int) error {
	for _, pid := range pids {
		if err := g.killOne(pid, pidfdWait); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("cgroup: %s: %d processes do not die: %w", g.path, len(pids), err)
	}
	return nil
}

// killOne kills one process if it still belongs to the group, and waits a while
// for its end. The descriptor is taken before membership is looked up again: a
// number that has meanwhile gone to a stranger is then seen, and spared.
func (g *Group) killOne(pid int, wait time.Duration) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cgroup: pidfd of %d: %w", pid, err)
	}
	defer unix.Close(fd)
	pids, err := g.Processes()
	if err != nil || !slices.Contains(pids, pid) {
		return err
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("cgroup: kill %d: %w", pid, err)
	}
	poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	if _, err := unix.Poll(poll, int(wait.Milliseconds())); err != nil && !errors.Is(err, unix.EINTR) {
		return fmt.Errorf("cgroup: wait for %d: %w", pid, err)
	}
	return nil
}

// thaw lets frozen groups run again: a frozen process of v1 does not die of SIGKILL.
func (g *Group) thaw() error {
	return g.walk(func(m mount, dir string) error {
		name := "freezer.state"
		value := "THAWED"
		if m.v2 {
			name = "cgroup.freeze"
			value = "0"
		} else if !m.has("freezer") {
			return nil
		}
		return writeIfPresent(dir, name, value)
	})
}

// Remove removes the group and all groups below it, which must hold no process.
func (g *Group) Remove(ctx context.Context) error {
	var dirs []string
	if err := g.walk(func(_ mount, dir string) error {
		dirs = append(dirs, dir)
		return nil
	}); err != nil {
		return err
	}
	for _, dir := range slices.Backward(dirs) {
		if err := rmdir(ctx, dir); err != nil {
			return fmt.Errorf("cgroup: remove: %w", err)
		}
	}
	return nil
}

// rmdir removes one empty group. The kernel says EBUSY for a moment after the
// last process has gone, and offers nothing to wait for on v1.
func rmdir(ctx context.Context, dir string) error {
	for {
		err := os.Remove(dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if !errors.Is(err, unix.EBUSY) {
			return err
		}
		if !sleep.For(ctx, 5*time.Millisecond) {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}
