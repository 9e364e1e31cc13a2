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
	// termGracePeriod is the time between SIGTERM and SIGKILL, in which a server finishes its writes.
	termGracePeriod = 5 * time.Second
	// supervisorDelay is how long the watchdog waits for an init system other than systemd to restart the process.
	supervisorDelay = 2 * time.Second
)

// Watchdog monitors the trial of its parent process, whose staging directory is dir, and rolls back if the trial fails. If
// no init system restarts the old binary after that, Watchdog executes it instead of returning.
func Watchdog(ctx context.Context, dir string, log *slog.Logger) error {
	staging := stagingDir(dir)
	t, err := staging.trial()
	if err != nil {
		return err
	}
	binary, err := os.Open(staging.binary()) // while it is open, no other file gets its inode
	if err != nil {
		return err
	}
	defer binary.Close()
	staged, err := binary.Stat()
	if err != nil {
		return err
	}
	// There is no reason, and so no rollback, if ctx is canceled or the staged binary is gone.
	reason := awaitFailure(ctx, staging, t, staged)
	if reason == "" {
		return nil
	}
	// After any other error the trial is still uncommitted, so the rollback goes ahead.
	if err := os.Remove(staging.binary()); errors.Is(err, fs.ErrNotExist) {
		return nil // the trial was committed or canceled at the last moment
	}

	log.Error("the upgrade has failed; rolling back to the old binary", "error", reason)
	// The rollback matters more than its record, so it continues without one.
	if err := t.recordFailure(reason); err != nil {
		log.Warn("could not record the failure", "error", err)
	}
	// Each call does nothing if the parent has exited. If the parent outlives both waits, the rollback continues anyway.
	signalParent(ctx, t.PID, syscall.SIGTERM, termGracePeriod)
	signalParent(ctx, t.PID, syscall.SIGKILL, StopTimeout)
	for _, pid := range allProcesses() { // a server's hanging agent would keep its data directory locked
		// A process that cannot be inspected is left alone, and so are all of them if /proc cannot be listed.
		if runs(pid, staged) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may just have exited
		}
	}

	if os.Getenv("NOTIFY_SOCKET") != "" {
		return nil // systemd restarts the process
	}
	if !sleep.For(ctx, supervisorDelay) {
		return nil
	}
	// Any failure to lock the directory counts as in use, so that two processes never run in it.
	if inUse(t.DataDir) {
		return nil // another init system has restarted it
	}
	// Exec returns only if it fails.
	err = syscall.Exec(t.Previous, t.Args, os.Environ())
	return fmt.Errorf("execute %s: %w", t.Previous, err)
}

// awaitFailure waits for the trial to fail and returns the reason. It returns "" if the trial is committed or canceled.
func awaitFailure(ctx context.Context, staging stagingDir, t trial, staged fs.FileInfo) (reason string) {
	deadline := time.Now().Add(StopTimeout)
	started := false
	for sleep.For(ctx, pollInterval) && mayBeStaged(staging, staged) {
		switch {
		case os.Getppid() != t.PID:
			return "the new binary exited during startup"
		case !started && runs(t.PID, staged):
			deadline = time.Now().Add(t.Timeout + minReadyTime)
			started = true
		case time.Now().Before(deadline): // keep waiting
		case started:
			return fmt.Sprintf("the new binary was not ready within %s", t.Timeout)
		default:
			return fmt.Sprintf("the old binary did not stop within %s", StopTimeout)
		}
	}
	return ""
}

// mayBeStaged reports whether the binary is still in the staging directory. It is also true if that cannot be checked,
// because a failed trial would otherwise never be rolled back.
func mayBeStaged(staging stagingDir, staged fs.FileInfo) bool {
	info, err := os.Stat(staging.binary())
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return os.SameFile(info, staged)
}

func runs(pid int, binary fs.FileInfo) bool { return isFile(fmt.Sprintf("/proc/%d/exe", pid), binary) }

// signalParent signals the parent process if it is still running, and waits up to wait for it to exit.
func signalParent(ctx context.Context, pid int, signal syscall.Signal, wait time.Duration) {
	if os.Getppid() != pid {
		return
	}
	_ = syscall.Kill(pid, signal) // it may just have exited
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for os.Getppid() == pid {
		if !sleep.For(ctx, pollInterval) {
			return
		}
	}
}
