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
)

// PauseCommand is the argument by which the shim's binary becomes a pause, once it is secluded.
const PauseCommand = "pause"

// PauseName is what containers see it as.
const PauseName = "holt-pause"

// pause is the first process of the PID namespace that all containers of a pod share. It collects what they leave
// behind, and the kernel ends them all with it.
type pause struct {
	cmd    *exec.Cmd
	pid    int
	ending atomic.Bool   // it is to end
	done   chan struct{} // closed when it has been waited for
}

// startPause forks it from the thread of the containers, so that it ends with the shim. It joins the namespaces that are
// pinned in dir, or makes those of a pod with users of its own.
func startPause(fork *thread, pod protocol.Pod, dir string) (*pause, error) {
	cmd := exec.Command("/proc/self/exe", SecludeCommand, dir)
	cmd.Args[0] = PauseName
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=off"}
	cmd.Dir = "/"
	cmd.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL, Setsid: true, Cloneflags: unix.CLONE_NEWNS}
	if pod.SharePID {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWPID
	}
	if pod.Users != nil {
		cmd.Args[2] = "" // out of their reach
		ownUsers(cmd.SysProcAttr, pod.Users)
	}
	if err := startSecluded(fork, cmd); err != nil {
		return nil, fmt.Errorf("start the pod's first process: %w", err)
	}
	return &pause{cmd: cmd, pid: cmd.Process.Pid, done: make(chan struct{})}, nil
}

// startSecluded returns when the process has nothing of the machine any more; see Seclude.
func startSecluded(fork *thread, cmd *exec.Cmd) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	cmd.ExtraFiles = []*os.File{w} // protocol.ReadyFD
	fork.do(func() { err = cmd.Start() })
	w.Close()
	if err != nil {
		return err
	}
	said, err := io.ReadAll(r)
	if err == nil && len(said) == 0 {
		return nil
	}
	_ = cmd.Process.Kill()
	return errors.Join(err, errors.New(string(said)), cmd.Wait())
}

// wait returns when it has ended; by itself it never does, and that is an error.
func (p *pause) wait() error {
	err := p.cmd.Wait()
	close(p.done)
	if p.ending.Load() {
		return nil
	}
	return fmt.Errorf("the pod's first process ended: %w", errors.Join(err, errors.New("its containers are dead")))
}

// end kills it and waits for its end.
func (p *pause) end() {
	p.ending.Store(true)
	_ = p.cmd.Process.Kill() // fails if it has ended
	<-p.done
}

// namespace is the path of its PID namespace, which is right while it has not been waited for.
func (p *pause) namespace() string { return pidNamespace(p.pid) }

func pidNamespace(pid int) string { return fmt.Sprintf("/proc/%d/ns/pid", pid) }

// Pause is what the first process of a shared PID namespace does: it collects every process that is left to it, until
// it is killed.
func Pause() {
	signal.Ignore(unix.SIGHUP, unix.SIGINT, unix.SIGPIPE) // a container that signals process 1 must not end the pod
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGCHLD)
	for {
		for {
			pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
			if pid <= 0 && !errors.Is(err, unix.EINTR) {
				break
			}
		}
		<-signals
	}
}
