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

// children lists the children that are alive, and reaps the others.
func children() []int { return slices.DeleteFunc(allProcesses(), reaped) }

// reaped is also true for a process that is no child.
func reaped(pid int) bool {
	ended, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
	return err != nil || ended == pid
}

// reap waits for the children of the old binary: shims and the watchdog. They would stay as zombies.
func reap(ctx context.Context, pids []int) {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, unix.SIGCHLD)
	defer signal.Stop(ended)
	for {
		pids = slices.DeleteFunc(pids, reaped)
		if len(pids) == 0 {
			return
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return
		}
	}
}
