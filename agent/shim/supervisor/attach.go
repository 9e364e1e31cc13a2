//go:build linux && cgo

package supervisor

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// attachWait is how long a peer may take no output before it is let go: the container waits for it meanwhile.
const attachWait = 10 * time.Second

// detachWait is how long a peer still gets output after the end of its input, if the container's input stays open.
const detachWait = time.Second

// attach joins the first process of a container for the peer of conn, until either ends.
func (srv *server) attach(conn *net.UnixConn, in *protocol.Reader, request protocol.Request) {
	c, err := srv.s.attachable(request.ID)
	if err != nil {
		_ = protocol.Write(conn, answer(err))
		return
	}
	out := &frameWriter{conn: conn}
	if err := c.streams.peers.join(out, request.Replay); err != nil {
		return
	}
	defer c.streams.peers.leave(out)
	gone := make(chan struct{})
	detached := false // valid once gone is closed
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(gone)
		if detach := c.streams.feed(in, func() bool { return hungUp(conn) }); !detach {
			return
		}
		select {
		case <-c.exited:
		case <-time.After(detachWait):
		}
		detached = true
	})
	finish := func() {
		_ = conn.SetWriteDeadline(time.Now().Add(attachWait)) // the deadline of the last output may have passed
		if err := out.exit(protocol.ExecResult{ExitCode: srv.s.containers.statusOf(c).ExitCode}); err == nil {
			_ = conn.CloseWrite()
		}
	}
	select {
	case <-gone:
		if detached {
			finish()
		}
	case <-c.exited:
		finish()
	}
	_ = conn.Close() // feed ends
	reading.Wait()
}

// attachable finds a container that has not exited.
func (s *Supervisor) attachable(id string) (*container, error) {
	c := s.containers.find(id)
	if c == nil {
		return nil, notFound(id)
	}
	if s.containers.statusOf(c).Status == protocol.Exited {
		return nil, protocol.Errorf(protocol.CodeState, "container %s does not run", id)
	}
	return c, nil
}

// peers are the clients that get a container's output besides its log.
type peers struct {
	mu  sync.Mutex
	all []*frameWriter // guarded by mu; never changed in place
	// awaited says that output is kept in stdout and stderr until the first peer joins. All are guarded by mu.
	awaited        bool
	stdout, stderr backlog
}

// join adds a peer. The peer gets its response before any output.
func (p *peers) join(out *frameWriter, replay *protocol.Offsets) error {
	out.mu.Lock()
	defer out.mu.Unlock()
	p.mu.Lock()
	p.all = append(slices.Clone(p.all), out)
	stdout := p.stdout
	stderr := p.stderr
	p.awaited = false
	p.stdout = backlog{}
	p.stderr = backlog{}
	p.mu.Unlock()
	err := protocol.Write(out.conn, answer(nil))
	if err == nil && replay != nil {
		err = errors.Join(out.conn.SetWriteDeadline(time.Now().Add(attachWait)),
			stdout.send(out.conn, protocol.FrameStdout, replay.Stdout), stderr.send(out.conn, protocol.FrameStderr, replay.Stderr))
	}
	if err != nil {
		p.leave(out)
	}
	return err
}

func (p *peers) leave(out *frameWriter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all = slices.DeleteFunc(slices.Clone(p.all), func(o *frameWriter) bool { return o == out })
}

// write gives all peers the output. Who does not take it in time is let go.
func (p *peers) write(kind protocol.FrameKind, text []byte) {
	p.mu.Lock()
	all := p.all
	switch {
	case !p.awaited:
	case kind == protocol.FrameStderr:
		p.stderr.add(text)
	default:
		p.stdout.add(text)
	}
	p.mu.Unlock()
	for _, out := range all {
		if err := out.offer(kind, text); err != nil {
			p.leave(out)
			_ = out.conn.Close() // attach ends
		}
	}
}

// offer sends a frame to a peer that may be slow.
func (w *frameWriter) offer(kind protocol.FrameKind, content []byte) error {
	if err := w.conn.SetWriteDeadline(time.Now().Add(attachWait)); err != nil {
		return err
	}
	return w.write(kind, content)
}

// shared is a container's output on its way to the log, which its peers get as well.
type shared struct {
	output
	peers *peers
}

// Read reads what the container has written.
func (s shared) Read(p []byte) (int, error) {
	n, err := s.file.Read(p[:min(len(p), protocol.MaxFrame)])
	if n > 0 {
		kind := protocol.FrameStdout
		if s.name == crilog.Stderr {
			kind = protocol.FrameStderr
		}
		s.peers.write(kind, p[:n])
	}
	return n, err
}

var _ io.Reader = shared{}

// feed takes input and sizes from a peer until it closes. It reports whether the peer is to be detached, because its
// input has ended while the container's input stays open.
func (s *streams) feed(in *protocol.Reader, hungUp func() bool) (detach bool) {
	gave := false
	defer func() {
		if gave {
			s.endInput()
		}
	}()
	for {
		kind, content, err := in.ReadFrame()
		if err != nil {
			return false
		}
		switch kind {
		case protocol.FrameStdin:
			gave = true
			if gone, _ := pour(s.stdin, content, hungUp); gone {
				return false
			}
		case protocol.FrameStdinEnd:
			if s.stdin != nil && !s.stdinOnce {
				return true
			}
			gave = false
			s.endInput()
		case protocol.FrameResize:
			resize(s.terminal, content)
		}
	}
}

// endInput ends the input of a container that takes it from one peer only. A terminal has no end.
func (s *streams) endInput() {
	if s.stdin != nil && s.stdinOnce && !s.tty {
		_ = s.closeStdin()
	}
}

// closeStdin closes the shim's hold on the input, once.
func (s *streams) closeStdin() error {
	if err := s.stdin.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}

// pour hands bytes to the pipe stdin, which may be nil. It returns true if the peer they come from has gone
// meanwhile, and an error if nobody reads any more.
func pour(stdin *os.File, content []byte, hungUp func() bool) (gone bool, err error) {
	for stdin != nil && len(content) > 0 {
		_ = stdin.SetWriteDeadline(time.Now().Add(inputWait))
		n, err := stdin.Write(content)
		content = content[n:]
		switch {
		case err == nil:
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return false, err
		case hungUp():
			return true, nil
		}
	}
	return false, nil
}

// resize sets the size of a terminal, which may be nil.
func resize(terminal *os.File, content []byte) {
	size, err := protocol.ParseSize(content)
	if terminal == nil || err != nil {
		return
	}
	raw, err := terminal.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: size.Height, Col: size.Width})
	})
}
