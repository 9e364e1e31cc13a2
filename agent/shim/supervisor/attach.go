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

// attachWriteTimeout is how long a peer may stop reading output before it is disconnected. The container blocks meanwhile.
const attachWriteTimeout = 10 * time.Second

// detachDelay is how long a peer keeps receiving output after it closes its input, if the container's input stays open.
const detachDelay = time.Second

// attach connects the peer of conn to a container's first process, until the process exits or the peer disconnects. Failed
// writes to conn are not reported, because they mean that the peer is gone or has stopped reading.
func (srv *server) attach(conn *net.UnixConn, in *protocol.Reader, request protocol.Request) {
	c, err := srv.s.attachable(request.ID)
	if err != nil {
		_ = protocol.Write(conn, responseFor(err))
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
		detach := c.streams.feed(in, func() bool { return hungUp(conn) })
		if !detach {
			return
		}
		select {
		case <-c.exited:
		case <-time.After(detachDelay):
		}
		detached = true
	})
	finish := func() {
		_ = conn.SetWriteDeadline(time.Now().Add(attachWriteTimeout)) // the deadline of the last output may have passed
		result := protocol.ExecResult{ExitCode: srv.s.containers.statusOf(c).ExitCode}
		if err := out.exit(result); err == nil {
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
	_ = conn.Close() // makes feed return
	reading.Wait()
}

// attachable finds a container that has not exited.
func (s *Supervisor) attachable(id string) (*container, error) {
	c := s.containers.find(id)
	if c == nil {
		return nil, notFound(id)
	}
	if s.containers.statusOf(c).Status == protocol.Exited {
		return nil, protocol.Errorf(protocol.CodeState, "container %s is not running", id)
	}
	return c, nil
}

// peers are the clients that get a container's output besides its log.
type peers struct {
	mu  sync.Mutex
	all []*frameWriter // guarded by mu; never changed in place
	// While buffering is true, output is kept in stdout and stderr for the first peer. All three are guarded by mu.
	buffering      bool
	stdout, stderr backlog
}

// join adds a peer. The peer gets its response before any output. If a write fails, the peer is removed again and the error
// is returned.
func (p *peers) join(out *frameWriter, replay *protocol.Offsets) error {
	out.mu.Lock()
	defer out.mu.Unlock()
	p.mu.Lock()
	p.all = append(slices.Clone(p.all), out)
	stdout := p.stdout
	stderr := p.stderr
	p.buffering = false
	p.stdout = backlog{}
	p.stderr = backlog{}
	p.mu.Unlock()
	err := protocol.Write(out.conn, responseFor(nil))
	if err == nil && replay != nil {
		err = out.conn.SetWriteDeadline(time.Now().Add(attachWriteTimeout))
		if err == nil {
			err = stdout.send(out.conn, protocol.FrameStdout, replay.Stdout)
		}
		if err == nil {
			err = stderr.send(out.conn, protocol.FrameStderr, replay.Stderr)
		}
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

// write sends output to all peers, and disconnects those that do not accept it in time.
func (p *peers) write(kind protocol.FrameKind, text []byte) {
	p.mu.Lock()
	all := p.all
	switch {
	case !p.buffering:
	case kind == protocol.FrameStderr:
		p.stderr.add(text)
	default:
		p.stdout.add(text)
	}
	p.mu.Unlock()
	for _, out := range all {
		if err := out.offer(kind, text); err != nil {
			p.leave(out)
			_ = out.conn.Close() // makes attach return
		}
	}
}

// offer sends a frame to a peer that may be slow.
func (w *frameWriter) offer(kind protocol.FrameKind, content []byte) error {
	if err := w.conn.SetWriteDeadline(time.Now().Add(attachWriteTimeout)); err != nil {
		return err
	}
	return w.write(kind, content)
}

// teeOutput reads a container's output for the log, and copies it to the attached peers.
type teeOutput struct {
	output
	peers *peers
}

// Read reads what the container has written.
func (s teeOutput) Read(p []byte) (int, error) {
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

var _ io.Reader = teeOutput{}

// feed forwards a peer's input and terminal sizes until it disconnects. It reports whether the peer should be detached,
// which is the case when it has closed its input but the container's input stays open. Any read error counts as a
// disconnect. Failures to close the input or to resize the terminal are ignored.
func (s *streams) feed(in *protocol.Reader, hungUp func() bool) (detach bool) {
	sentInput := false
	defer func() {
		if sentInput {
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
			sentInput = true
			// Input that cannot be written is dropped, and the peer stays attached for the output.
			if gone, _ := writeInput(s.stdin, content, hungUp); gone {
				return false
			}
		case protocol.FrameStdinEnd:
			if s.stdin != nil && !s.stdinOnce {
				return true
			}
			sentInput = false
			s.endInput()
		case protocol.FrameResize:
			resize(s.terminal, content)
		}
	}
}

// endInput closes the input of a container with stdinOnce. A terminal's input stays open.
func (s *streams) endInput() {
	if s.stdin != nil && s.stdinOnce && !s.tty {
		_ = s.closeStdin()
	}
}

// closeStdin closes the shim's descriptor of the input. It may be called more than once.
func (s *streams) closeStdin() error {
	if err := s.stdin.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}

// writeInput writes content to stdin, which may be nil. While the write is blocked, it checks whether the peer has hung up,
// and returns gone if so. It returns an error if the pipe has no reader.
func writeInput(stdin *os.File, content []byte, hungUp func() bool) (gone bool, err error) {
	for stdin != nil && len(content) > 0 {
		// If stdin is closed, setting the deadline fails, and so does the write.
		_ = stdin.SetWriteDeadline(time.Now().Add(inputPollInterval))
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

// resize sets the size of a terminal, which may be nil. It is best effort, and ignores an invalid size and any error.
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
