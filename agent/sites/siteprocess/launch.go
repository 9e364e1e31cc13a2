package siteprocess

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/holt-project/holt/agent/shim/cgroup"
)

// Files are the child's ends of its connections to the agent.
type Files struct{ Control, AccessLog, Log *os.File }

// Close closes all three.
func (f Files) Close() error {
	return errors.Join(f.Control.Close(), f.AccessLog.Close(), f.Log.Close())
}

// Launch starts a child. It takes ownership of the files, even if it fails.
type Launch func(Files) (Child, error)

// Child is a started child.
type Child struct {
	PID int
	// Kill may be called at any time.
	Kill func()
	// Wait is called once. Its error says why the child exited.
	Wait func() error
}

// sitesShares gives sites priority over pods for CPU time, as the packaged systemd unit does for the agent. It is 50 times
// the default.
const sitesShares = 50 << 10

// passedVariables are all that the child gets of the agent's environment.
var passedVariables = []string{"TZ", "ZONEINFO", "SSL_CERT_FILE", "SSL_CERT_DIR", "GOGC", "GOMAXPROCS", "GODEBUG", "GOTRACEBACK"}

// Launcher starts children from this process's binary, even if the file has been replaced.
type Launcher struct {
	// Command has the arguments with which the binary calls Main, from the program's name on.
	Command []string
	Node    string
	// Cgroup exists while a child does. A draining child shares it with the next one.
	Cgroup      string
	MemoryLimit int64
	Log         *slog.Logger

	mu       sync.Mutex
	children int
}

// Launch starts a child and moves it into its cgroup. It is the Launch function that the agent uses. It closes the files
// even if it fails.
func (l *Launcher) Launch(files Files) (Child, error) {
	defer files.Close()
	group, err := cgroup.Open(l.Cgroup)
	if err != nil {
		return Child{}, err
	}
	cmd := l.command(files)
	started := make(chan error)
	exited := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // the child is killed when the thread that started it exits
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			exited <- cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return Child{}, err
	}
	// join only logs its failures, so the child may run without some of its limits.
	l.join(group, cmd.Process.Pid)     // the child has no table and no listener yet
	killsBefore, _ := group.OOMKills() // 0 if unreadable; the count only affects the wording of the error below
	wait := func() error {
		defer l.leave(group)
		err := <-exited
		kills, _ := group.OOMKills() // without the count, the error is only less specific
		if err != nil && kills > killsBefore {
			return fmt.Errorf("it ran out of memory, with a limit of %d MiB; see --sites-memory-limit", l.MemoryLimit>>20)
		}
		return err
	}
	kill := func() { _ = cmd.Process.Kill() } // fails only if the child has already exited
	return Child{PID: cmd.Process.Pid, Kill: kill, Wait: wait}, nil
}

func (l *Launcher) command(files Files) *exec.Cmd {
	level := slog.LevelDebug
	for level < slog.LevelError && !l.Log.Enabled(context.Background(), level) {
		level++
	}
	// The rest of the limit is for the kernel's part of the sockets.
	env := []string{fmt.Sprint("GOMEMLIMIT=", l.MemoryLimit/4*3)}
	for _, name := range passedVariables {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return &exec.Cmd{
		Path:       "/proc/self/exe",
		Args:       append(slices.Clone(l.Command), l.Node, level.String()),
		Env:        env,
		Stdout:     files.AccessLog,
		Stderr:     files.Log,
		ExtraFiles: []*os.File{files.Control},
		// In a session of its own the child gets no signals from the agent's terminal.
		SysProcAttr: &syscall.SysProcAttr{Setsid: true, Cloneflags: syscall.CLONE_NEWPID},
	}
}

// join moves the child into the cgroup and sets its limits. It tries every step and only warns about failures, because a
// node without the memory controller must still work.
func (l *Launcher) join(group *cgroup.Group, pid int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.children++
	err := errors.Join(
		group.WithoutSwap(func() error { return group.SetMemoryLimit(uint64(l.MemoryLimit)) }),
		group.SetShares(sitesShares), group.Add(pid),
		// The agent is the last choice of the OOM killer. The child must not inherit that.
		os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte("0"), 0))
	if err != nil {
		l.Log.Warn("cannot apply a resource limit to the site process; run holt check", "cgroup", l.Cgroup, "error", err)
	}
}

// leave removes the cgroup once its last child has exited. A failure is only logged, because the next child reuses the
// cgroup.
func (l *Launcher) leave(group *cgroup.Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.children--
	if l.children > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := group.Remove(ctx); err != nil {
		l.Log.Warn("cannot remove the cgroup of the site process", "cgroup", l.Cgroup, "error", err)
	}
}
