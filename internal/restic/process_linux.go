package restic

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
)

// niceness lets a server's heartbeats and an agent's proxy go before restic, which shares their cgroup.
const niceness = 10

// runProcess runs cmd on a thread of its own. The child inherits that thread's priority, and Pdeathsig fires when that
// thread exits, so it must not be one that other goroutines may end.
func runProcess(cmd *exec.Cmd, started func(pid int)) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	return thread.Run(func() error {
		_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), niceness) // restic works at any priority
		if err := cmd.Start(); err != nil {
			return err
		}
		started(cmd.Process.Pid)
		// Servers and agents are exempt from the OOM killer, and restic would inherit that. This fails if it has already exited.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("1000"), 0)
		return cmd.Wait()
	})
}

// bytesReadBy returns how much a process has read from files, pipes and sockets. Not every kernel counts that.
func bytesReadBy(pid int64) (read int64, isKnown bool) {
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, false
	}
	_, err = fmt.Sscanf(string(counters), "rchar: %d", &read)
	return read, err == nil && read > 0
}

// isEmptyPipe reports whether a read would wait for the writer.
func isEmptyPipe(pipe *os.File) bool {
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(pipe.Fd()), Events: unix.POLLIN}}, 0)
	return err != nil || ready == 0
}
