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

// pidfdWait limits each wait for a killed process, so that a canceled context is noticed even if the process is stuck in an
// uninterruptible call.
const pidfdWait = 200 * time.Millisecond

// Kill sends SIGKILL to every process in the group and its subgroups. It returns when all have exited, or with the
// context's error. Children that are forked in the meantime are caught in the next round.
func (g *Group) Kill(ctx context.Context) error {
	for {
		if err := g.thawAll(); err != nil {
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

// SendKill is like Kill, but does not wait for the processes to exit. It always finishes, because a process with a pending
// SIGKILL cannot fork.
func (g *Group) SendKill() error {
	sent := map[int]bool{}
	for {
		pids, err := g.Processes()
		pids = slices.DeleteFunc(pids, func(pid int) bool { return sent[pid] })
		// Thaw even if the listing failed, so that the signals that were already sent take effect.
		if err != nil || len(pids) == 0 {
			return errors.Join(err, g.thawAll())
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
		return fmt.Errorf("cgroup: %s: %d processes have not exited after SIGKILL: %w", g.path, len(pids), err)
	}
	return nil
}

// killOne kills a process if it is still in the group, and waits up to wait for it to exit. It opens the pidfd before it
// checks membership again. In the other order, it could kill an unrelated process that has reused the PID. It is not an
// error if the process is still there after the wait.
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

// thawAll unfreezes the group and its subgroups, because on v1 SIGKILL has no effect on a frozen process.
func (g *Group) thawAll() error {
	return g.walk(func(m mount, dir string) error {
		if !m.v2 && !m.has("freezer") {
			return nil
		}
		return writeFrozen(dir, m.v2, false)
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

// rmdir removes one empty group. It has to poll, because the kernel returns EBUSY for a moment after the last process
// exits, and v1 has no notification for that.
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
