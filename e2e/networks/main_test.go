package networks

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// isolatedEnv is set in the process that runs in its own network namespace.
const isolatedEnv = "HOLT_TEST_INTERNET"

// cgroupPrefix, followed by the ID of the test's process, names the cgroup of all its pods.
const cgroupPrefix = "e2e-networks-"

func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() || os.Geteuid() != 0 {
		os.Exit(m.Run()) // no test gets past its first line
	}
	if os.Getenv(isolatedEnv) == "" {
		os.Exit(runIsolated())
	}
	if err := shell("ip link set lo up; ip address add " + outsider + "/32 dev lo; sysctl -qw net.ipv4.ip_forward=1"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// runIsolated runs this program again in a new network namespace, and returns its exit code.
func runIsolated() int {
	defer removeCgroups()
	runtime.LockOSThread() // the kernel sends Pdeathsig when the thread that started the child exits
	defer runtime.UnlockOSThread()
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), isolatedEnv+"=1", "NO_PROXY=*", "no_proxy=*")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "isolating the test:", err)
		return 1
	}
	return 0
}

// removeCgroups removes the cgroups of all runs that have ended, including those that were killed.
func removeCgroups() {
	version1, _ := filepath.Glob("/sys/fs/cgroup/*/" + cgroupPrefix + "*") // the patterns are valid
	version2, _ := filepath.Glob("/sys/fs/cgroup/" + cgroupPrefix + "*")
	for _, top := range append(version1, version2...) {
		if _, err := os.Stat("/proc/" + strings.TrimPrefix(filepath.Base(top), cgroupPrefix)); err == nil {
			continue
		}
		var dirs []string
		_ = filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
		for _, dir := range slices.Backward(dirs) {
			_ = os.Remove(dir) // the next run removes one that is still busy
		}
	}
}

// shell runs a script on the internet.
func shell(script string) error {
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}
