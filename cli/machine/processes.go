package machine

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const ownNetwork = "/proc/thread-self/ns/net"

type process struct {
	pid  int
	dir  string
	args []string // after the role
}

// processes returns the processes of root that run a role on this machine. A container has another root directory.
func processes(role string) []process {
	var found []process
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is well-formed, and an unreadable /proc yields no processes
	for _, dir := range dirs {
		line, _ := os.ReadFile(dir + "/cmdline") // the process may have exited
		args := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
		if len(args) < 2 || args[1] != role {
			continue
		}
		if len(args) > 2 && !strings.HasPrefix(args[2], "-") { // a subcommand
			continue
		}
		// sameFile and startedByRoot return false if /proc cannot be read, so such a process is skipped.
		isHolt := strings.HasPrefix(filepath.Base(args[0]), "holt") || sameFile(dir+"/exe", "/proc/self/exe")
		if !isHolt || !startedByRoot(dir) ||
			!sameFile(dir+"/ns/net", ownNetwork) || !sameFile(dir+"/root", "/") {
			continue
		}
		// Entries of /proc that begin with a digit are PIDs. A process whose cwd cannot be read has usually exited, and is
		// skipped.
		pid, _ := strconv.Atoi(filepath.Base(dir))
		if cwd, err := os.Readlink(dir + "/cwd"); err == nil {
			found = append(found, process{pid, cwd, args[2:]})
		}
	}
	return found
}

// startedByRoot reads the real user, because any user can choose the arguments of a setuid program.
// It returns false if the status cannot be read, for example because the process has exited.
func startedByRoot(dir string) bool {
	status, _ := os.ReadFile(dir + "/status")
	return strings.Contains(string(status), "\nUid:\t0\t0\t")
}

// PIDs returns the processes that run a role on this machine now.
// It leaves out any process that it cannot read in /proc.
func PIDs(role string) []int {
	var pids []int
	for _, p := range processes(role) {
		pids = append(pids, p.pid)
	}
	return pids
}

// sameFile reports whether a and b are the same file. It returns false if either cannot be examined.
func sameFile(a, b string) bool {
	first, err := os.Stat(a)
	second, otherErr := os.Stat(b)
	return err == nil && otherErr == nil && os.SameFile(first, second)
}
