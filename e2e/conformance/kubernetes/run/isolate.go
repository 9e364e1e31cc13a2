package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// outerPIDEnv marks the run inside the namespaces. It has the ID of the process outside, which names the cluster.
const outerPIDEnv = "HOLT_SUITE_OUTER_PID"

// runIsolated runs the command again, with processes, mounts and a network of its own.
//
// Some tests, such as those of storage, enter the mount namespace of process 1 to prepare a node. So process 1 must belong to the run, not to
// the machine. The tests' mounts then end with the run, whatever the tests leave behind.
func runIsolated(ctx context.Context, args []string) (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	root, err := os.MkdirTemp("/var/tmp", "holt-") // the other runs' clusters would look abandoned from inside
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(root)) }()
	// The shell is process 1, because it reaps orphans. It passes an interrupt on.
	const shell = `"$@" & trap 'kill $!; wait $!' TERM; wait $!`
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", shell, "init", self}, args...)...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), fmt.Sprint(outerPIDEnv, "=", os.Getpid()), "HOLT_SANDBOX_ROOT="+root)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET, Setpgid: true, Pdeathsig: syscall.SIGTERM,
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 2 * stopTimeout
	return cmd.Run()
}

// isolate completes the namespaces of runIsolated from inside.
func isolate() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return errors.Join(unix.Mount("proc", "/proc", "proc", 0, ""), unix.Mount("tmpfs", "/run", "tmpfs", 0, ""),
		unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""), // as systemd leaves it
		netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}))
}
