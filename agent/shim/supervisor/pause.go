//go:build linux && cgo

package supervisor

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/linux/thread"
)

// PauseCommand is the argument that makes the shim's binary run as the pause process, after Seclude has isolated it.
const PauseCommand = "pause"

// PauseName is the name under which containers see the pause process.
const PauseName = "holt-pause"

// pause is the first process of the PID namespace that a pod's containers share. It reaps their orphans. When it exits, the
// kernel kills all of the containers.
type pause struct {
	cmd      *exec.Cmd
	pid      int
	stopping atomic.Bool   // set when the shim kills it on purpose
	done     chan struct{} // closed when it has been waited for
}

// startPause forks the pause process from the containers' thread, so that it dies with the shim. The process joins the
// namespaces that are pinned in dir. For a pod with a user namespace, it creates the namespaces instead.
func startPause(fork *thread.Thread, pod protocol.Pod, dir string) (*pause, error) {
	cmd := exec.Command("/proc/self/exe", SecludeCommand, dir)
	cmd.Args[0] = PauseName
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=off"}
	cmd.Dir = "/"
	cmd.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL, Setsid: true, Cloneflags: unix.CLONE_NEWNS}
	if pod.SharePID {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWPID
	}
	if pod.Users != nil {
		cmd.Args[2] = "" // nothing to join, and the pod's users cannot enter dir
		addUserNamespace(cmd.SysProcAttr, pod.Users)
	}
	if err := startSecluded(fork, cmd); err != nil {
		return nil, fmt.Errorf("start the pod's first process: %w", err)
	}
	return &pause{cmd: cmd, pid: cmd.Process.Pid, done: make(chan struct{})}, nil
}

// startSecluded starts cmd, and returns once it has given up its access to the host. See Seclude.
func startSecluded(fork *thread.Thread, cmd *exec.Cmd) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	cmd.ExtraFiles = []*os.File{w} // protocol.ReadyFD
	fork.Do(func() { err = cmd.Start() })
	w.Close()
	if err != nil {
		return err
	}
	// The child closes the pipe without writing if it succeeds, and writes its error otherwise.
	failure, err := io.ReadAll(r)
	if err == nil && len(failure) == 0 {
		return nil
	}
	_ = cmd.Process.Kill() // fails only if it has already exited
	return errors.Join(err, errors.New(string(failure)), cmd.Wait())
}

// wait waits for the process to exit. It never exits on its own, so that is an error unless the shim killed it.
func (p *pause) wait() error {
	err := p.cmd.Wait()
	close(p.done)
	if p.stopping.Load() {
		return nil
	}
	return fmt.Errorf("the pod's first process exited: %w", errors.Join(err, errors.New("all of its containers died with it")))
}

// end kills the process and waits for it to exit.
func (p *pause) end() {
	p.stopping.Store(true)
	_ = p.cmd.Process.Kill() // fails if it has already exited
	<-p.done
}

// namespace returns the path of the process's PID namespace. The path is valid until the process is reaped.
func (p *pause) namespace() string { return pidNamespace(p.pid) }

func pidNamespace(pid int) string { return fmt.Sprintf("/proc/%d/ns/pid", pid) }

// Pause is the main function of the pause process. It reaps orphans until it is killed.
func Pause() {
	signal.Ignore(unix.SIGHUP, unix.SIGINT, unix.SIGPIPE) // a container that signals process 1 must not kill the pod
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGCHLD)
	for {
		for {
			// An interrupted wait is repeated. Any other error means that there are no children, so wait for the next
			// signal.
			pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
			if pid <= 0 && !errors.Is(err, unix.EINTR) {
				break
			}
		}
		<-signals
	}
}
