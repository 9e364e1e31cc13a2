//go:build linux && cgo

package supervisor

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// execution is an exec'd process. It runs in the container's own cgroup, because programs look there for their limits. It
// leads its own session, which is how the shim finds the processes that it started.
type execution struct {
	s       *Supervisor
	c       *container
	process process
	pid     int
	pipes   *pipes
}

// exec runs a process in a container for the peer of conn, until the process exits or the peer disconnects. Failed writes
// to conn are not reported, because they mean that the peer is gone or has stopped reading.
func (srv *server) exec(conn *net.UnixConn, in *protocol.Reader, request protocol.Request) {
	done := srv.s.freezer.awaitThaw()
	if hungUp(conn) { // the peer has given up during a pause
		done()
		return
	}
	e, err := startExec(srv.s, request)
	done()
	if err != nil {
		_ = protocol.Write(conn, responseFor(err))
		return
	}
	if err := protocol.Write(conn, responseFor(nil)); err != nil {
		// The process is already running, so go on. With the connection closed, the code below treats the peer as gone.
		_ = conn.Close()
	}
	out := &frameWriter{conn: conn}
	e.pipes.copyTo(out)
	peerGone := make(chan struct{})
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(peerGone)
		e.pipes.feed(in, func() bool { return hungUp(conn) })
	})
	result := e.wait(peerGone) // the exit code is 255 if the wait fails
	if err := out.exit(result); err == nil {
		_ = conn.CloseWrite()
	}
	_ = conn.Close() // makes feed return, even if it is blocked on the process's input
	e.pipes.close()
	reading.Wait()
	srv.s.idleTimer.reset()
}

// hungUp reports whether the peer has closed the connection, even if there is still unread data. A connection that is
// closed on this side counts as hung up. A failed poll does not, and the caller asks again later.
func hungUp(conn *net.UnixConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return true
	}
	peerGone := false
	err = raw.Control(func(fd uintptr) {
		poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		_, err := unix.Poll(poll, 0)
		peerGone = err == nil && poll[0].Revents != 0
	})
	return err != nil || peerGone
}

// startExec forks the process. On failure, it kills the process and closes its pipes. A failure to kill the process's
// session is only logged.
func startExec(s *Supervisor, request protocol.Request) (_ *execution, err error) {
	if request.Exec == nil {
		return nil, protocol.Errorf(protocol.CodeInvalid, "exec: no command given")
	}
	if err := request.Exec.Validate(); err != nil {
		return nil, protocol.Errorf(protocol.CodeInvalid, "%s", err)
	}
	c := s.containers.find(request.ID)
	if c == nil {
		return nil, notFound(request.ID)
	}
	if s.containers.statusOf(c).Status != protocol.Running {
		return nil, protocol.Errorf(protocol.CodeState, "container %s is not running", request.ID)
	}
	e := &execution{s: s, c: c}
	if err := e.fork(request.Exec); err != nil {
		e.abandon()
		return nil, protocol.Errorf(protocol.CodeRuntime, "exec in container %s: %s", request.ID, err)
	}
	return e, nil
}

// fork starts the process. If it fails, the caller must call abandon to release the pipes and kill the process.
func (e *execution) fork(request *protocol.Exec) error {
	spec := *e.c.spec
	spec.Args = request.Args
	spec.Env = request.Env(spec.Env)
	spec.ConsoleSize = nil
	process, err := processOf(&spec)
	if err != nil {
		return err
	}
	process.ConsoleWidth = request.Size.Width
	process.ConsoleHeight = request.Size.Height
	if e.pipes, err = openPipes(request, process); err != nil {
		return err
	}
	// Until the process is excluded, the reaper would mistake it for an orphan.
	e.s.reaper.forking.RLock()
	defer e.s.reaper.forking.RUnlock()
	err = onForkThread(e.s, e.c, "", func() (err error) {
		e.process, err = e.c.engine.Start(process)
		return err
	})
	if err != nil {
		return err
	}
	if e.pid, err = e.process.Pid(); err != nil {
		return err
	}
	e.s.reaper.exclude(e.pid)
	return e.pipes.started()
}

// abandon undoes a start that failed halfway.
func (e *execution) abandon() {
	if e.process != nil {
		e.kill()
		_, _ = e.process.Wait() // only reaps the killed process
		e.s.reaper.release(e.pid)
	}
	if e.pipes != nil {
		e.pipes.close()
	}
}

// wait waits for the process and its output. If the peer disconnects first, the process is killed with its session.
// A process that exits on its own leaves its children running in the container.
func (e *execution) wait(peerGone <-chan struct{}) protocol.ExecResult {
	exited := make(chan *os.ProcessState, 1)
	go func() { // joined below
		state, _ := e.process.Wait() // the error is only the exit code
		exited <- state
	}()
	var state *os.ProcessState
	select {
	case state = <-exited:
	case <-peerGone:
		e.kill()
		state = <-exited
	}
	e.s.reaper.release(e.pid)
	e.pipes.drain()
	select {
	case <-peerGone:
		// The kernel reuses an ID only after its session is empty. So a live process with this ID is unrelated.
		if errors.Is(unix.Kill(e.pid, 0), unix.ESRCH) {
			e.killSession()
		}
	default:
	}
	code, _ := exitOf(state)
	return protocol.ExecResult{ExitCode: code}
}

// kill kills the process and its session. The session goes first, while children can still be traced to their parent.
func (e *execution) kill() {
	if e.pid != 0 {
		e.killSession()
	}
	// An external runtime may keep the process outside of the container's cgroup. Otherwise it is already dead.
	_ = e.process.Signal(unix.SIGKILL)
}

func (e *execution) killSession() {
	done := e.s.freezer.awaitThaw()
	defer done()
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	if err := e.c.group.KillSession(ctx, e.pid); err != nil {
		e.s.log.Error("cannot kill an exec session", "container", e.c.id(), "error", err)
	}
}

// frameWriter sends frames from several goroutines.
type frameWriter struct {
	mu   sync.Mutex
	conn *net.UnixConn // guarded by mu for writing
}

func (w *frameWriter) write(kind protocol.FrameKind, content []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return protocol.WriteFrame(w.conn, kind, content)
}

// exit sends the exit status. It sets a deadline, so that a peer that has stopped reading cannot block it.
func (w *frameWriter) exit(result protocol.ExecResult) error {
	data, err := json.Marshal(result)
	if err != nil {
		return err
	}
	if err := w.conn.SetWriteDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	return w.write(protocol.FrameExit, data)
}
