//go:build linux

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// termWait is the time between SIGTERM and SIGKILL, in which a server finishes its writes.
	termWait = 5 * time.Second
	// supervisorWait is the time that an init system other than systemd gets to start the process again.
	supervisorWait = 2 * time.Second
)

// Watchdog watches the trial of its parent, whose folder is dir. It ends a failed trial. If no init system starts the old
// binary then, the watchdog executes it instead of returning.
func Watchdog(ctx context.Context, dir string, log *slog.Logger) error {
	f := folder(dir)
	t, err := f.trial()
	if err != nil {
		return err
	}
	binary, err := os.Open(f.binary()) // while it is open, no other file gets its inode
	if err != nil {
		return err
	}
	defer binary.Close()
	staged, err := binary.Stat()
	if err != nil {
		return err
	}
	reason := awaitFailure(ctx, f, t, staged)
	if reason == "" || errors.Is(os.Remove(f.binary()), fs.ErrNotExist) {
		return nil
	}
	log.Error("the upgrade has failed, and the old binary returns", "error", reason)
	if err := t.noteFailure(reason); err != nil {
		log.Warn("the failure could not be recorded", "error", err)
	}
	endParent(ctx, t.PID, syscall.SIGTERM, termWait)
	endParent(ctx, t.PID, syscall.SIGKILL, StopTimeout)
	for _, pid := range allProcesses() { // a server's hanging agent would keep its data folder
		if runs(pid, staged) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may just have ended
		}
	}
	if os.Getenv("NOTIFY_SOCKET") != "" || !sleep.For(ctx, supervisorWait) || inUse(t.DataDir) {
		return nil
	}
	return fmt.Errorf("execute %s: %w", t.Previous, syscall.Exec(t.Previous, t.Args, os.Environ()))
}

// awaitFailure returns no reason if the trial is committed or called off.
func awaitFailure(ctx context.Context, f folder, t trial, staged fs.FileInfo) (reason string) {
	deadline := time.Now().Add(StopTimeout)
	started := false
	for sleep.For(ctx, pollInterval) && isFile(f.binary(), staged) {
		switch {
		case os.Getppid() != t.PID:
			return "the new binary ended during its start"
		case !started && runs(t.PID, staged):
			deadline = time.Now().Add(t.Timeout + probation)
			started = true
		case time.Now().Before(deadline):
		case started:
			return fmt.Sprintf("the new binary was not ready within %s", t.Timeout)
		default:
			return fmt.Sprintf("the old binary did not stop within %s", StopTimeout)
		}
	}
	return ""
}

func runs(pid int, binary fs.FileInfo) bool { return isFile(fmt.Sprintf("/proc/%d/exe", pid), binary) }

func endParent(ctx context.Context, pid int, signal syscall.Signal, wait time.Duration) {
	if os.Getppid() != pid {
		return
	}
	_ = syscall.Kill(pid, signal) // it may just have ended
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for os.Getppid() == pid {
		if !sleep.For(ctx, pollInterval) {
			return
		}
	}
}
