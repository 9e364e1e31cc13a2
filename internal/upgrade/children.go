//go:build linux

package upgrade

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

func allProcesses() (pids []int) {
	entries, _ := os.ReadDir("/proc") // holt does not start without it
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// children lists the child processes that are still running, and reaps those that have exited.
func children() []int { return slices.DeleteFunc(allProcesses(), reaped) }

// reaped reaps the process if it has exited, and reports whether it did. It also returns true if pid is not a child.
func reaped(pid int) bool {
	exited, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
	return err != nil || exited == pid
}

// reap waits for the children that the old binary started, namely shims and the watchdog. Otherwise they would become
// zombies.
func reap(ctx context.Context, pids []int) {
	exited := make(chan os.Signal, 1)
	signal.Notify(exited, unix.SIGCHLD)
	defer signal.Stop(exited)
	for {
		pids = slices.DeleteFunc(pids, reaped)
		if len(pids) == 0 {
			return
		}
		select {
		case <-exited:
		case <-ctx.Done():
			return
		}
	}
}
