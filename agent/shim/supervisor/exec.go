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

// execution is a process that was put into a running container. It runs in the container's own cgroup, where programs look
// for their limits. It leads a session, by which the processes that it has started are found.
type execution struct {
	s       *Supervisor
	c       *container
	process process
	pid     int
	pipes   *pipes
}

// exec runs a process in a container for the peer of conn, until either ends.
func (srv *server) exec(conn *net.UnixConn, in *protocol.Reader, request protocol.Request) {
	e, err := startExec(srv.s, request)
	if err != nil {
		_ = protocol.Write(conn, answer(err))
		return
	}
	if err := protocol.Write(conn, answer(nil)); err != nil {
		_ = conn.Close()
	}
	out := &frameWriter{conn: conn}
	e.pipes.copyTo(out)
	gone := make(chan struct{})
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(gone)
		e.pipes.feed(in, func() bool { return hungUp(conn) })
	})
	result := e.wait(gone)
	if err := out.exit(result); err == nil {
		_ = conn.CloseWrite()
	}
	_ = conn.Close() // feed ends, also where it waits for the process to take input
	e.pipes.close()
	reading.Wait()
	srv.s.quiet.wait()
}

// hungUp tells whether the peer has closed, also while there is something to be read.
func hungUp(conn *net.UnixConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return true
	}
	gone := false
	err = raw.Control(func(fd uintptr) {
		poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		_, err := unix.Poll(poll, 0)
		gone = err == nil && poll[0].Revents != 0
	})
	return err != nil || gone
}

// startExec forks the process. When it fails, nothing of it is left.
func startExec(s *Supervisor, request protocol.Request) (_ *execution, err error) {
	if request.Exec == nil {
		return nil, protocol.Errorf(protocol.CodeInvalid, "exec: nothing to run is given")
	}
	if err := request.Exec.Validate(); err != nil {
		return nil, protocol.Errorf(protocol.CodeInvalid, "%s", err)
	}
	c := s.containers.find(request.ID)
	if c == nil {
		return nil, notFound(request.ID)
	}
	if s.containers.statusOf(c).Status != protocol.Running {
		return nil, protocol.Errorf(protocol.CodeState, "container %s does not run", request.ID)
	}
	e := &execution{s: s, c: c}
	if err := e.fork(request.Exec); err != nil {
		e.abandon()
		return nil, protocol.Errorf(protocol.CodeRuntime, "exec in container %s: %s", request.ID, err)
	}
	return e, nil
}

func (e *execution) fork(asked *protocol.Exec) error {
	like := *e.c.spec
	like.Args = asked.Args
	like.ConsoleSize = nil
	further, err := processOf(&like)
	if err != nil {
		return err
	}
	further.ConsoleWidth = asked.Size.Width
	further.ConsoleHeight = asked.Size.Height
	if e.pipes, err = openPipes(asked, further); err != nil {
		return err
	}
	// Until the process is excluded, the reaper would take it for an orphan.
	e.s.reaper.forking.RLock()
	defer e.s.reaper.forking.RUnlock()
	err = apart(e.s, e.c, "", func() (err error) {
		e.process, err = e.c.engine.Start(further)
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

// abandon undoes a start that failed half-way.
func (e *execution) abandon() {
	if e.process != nil {
		e.kill()
		_, _ = e.process.Wait()
		e.s.reaper.release(e.pid)
	}
	if e.pipes != nil {
		e.pipes.close()
	}
}

// wait waits for the process and its output. If the peer disconnects first, the process is killed with its session.
// A process that ends by itself leaves its children to the container.
func (e *execution) wait(gone <-chan struct{}) protocol.ExecResult {
	ended := make(chan *os.ProcessState, 1)
	go func() { // joined below
		state, _ := e.process.Wait() // the error is only the exit code
		ended <- state
	}()
	var state *os.ProcessState
	select {
	case state = <-ended:
	case <-gone:
		e.kill()
		state = <-ended
	}
	e.s.reaper.release(e.pid)
	e.pipes.drain()
	select {
	case <-gone:
		// The kernel reuses an ID only after its session is empty. So a live process with this ID is unrelated.
		if errors.Is(unix.Kill(e.pid, 0), unix.ESRCH) {
			e.killSession()
		}
	default:
	}
	code, _ := exitOf(state)
	return protocol.ExecResult{ExitCode: code}
}

// kill ends the process and its session. The session comes first, while children can still be traced to their parent.
func (e *execution) kill() {
	if e.pid != 0 {
		e.killSession()
	}
	// An external runtime may keep the process outside of the container's cgroup. Otherwise it has ended already.
	_ = e.process.Signal(unix.SIGKILL)
}

func (e *execution) killSession() {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	if err := e.c.group.KillSession(ctx, e.pid); err != nil {
		e.s.log.Error("end an execution", "container", e.c.id(), "error", err)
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

// exit tells the end, which a peer that does not read does not hold up.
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
