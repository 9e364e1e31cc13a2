//go:build linux && cgo

package supervisor

import (
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// execDrainTimeout is how long an exited process's output may stay silent before it counts as finished. Its own output is
// available immediately, but a child that it left behind may keep the pipe open.
const execDrainTimeout = 500 * time.Millisecond

// pipes are the standard streams of an execution.
type pipes struct {
	child    []*os.File // the process's ends; closed once it has inherited them
	console  *os.File   // receives the terminal; nil without one
	terminal *os.File   // nil without one
	outputs  map[protocol.FrameKind]*os.File
	exited   atomic.Bool // the process has exited
	copying  sync.WaitGroup

	mu    sync.Mutex
	stdin *os.File // nil if there is no input, or it was closed; guarded by mu
}

// openPipes creates the pipes and connects the process to its ends.
func openPipes(request *protocol.Exec, process *libcontainer.Process) (_ *pipes, err error) {
	p := &pipes{outputs: map[protocol.FrameKind]*os.File{}}
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	if request.TTY {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		p.console = os.NewFile(uintptr(pair[0]), "console")
		process.ConsoleSocket = os.NewFile(uintptr(pair[1]), "console")
		p.child = append(p.child, process.ConsoleSocket)
		return p, nil
	}
	if request.Stdin {
		r, w, err := os.Pipe()
		if err != nil {
			return nil, err
		}
		p.stdin = w
		process.Stdin = r
		p.child = append(p.child, r)
	}
	for _, kind := range []protocol.FrameKind{protocol.FrameStdout, protocol.FrameStderr} {
		r, w, err := os.Pipe()
		if err != nil {
			return nil, err
		}
		p.outputs[kind] = r
		p.child = append(p.child, w)
	}
	process.Stdout = p.child[len(p.child)-2]
	process.Stderr = p.child[len(p.child)-1]
	return p, nil
}

// started is called after the fork. It closes the child's ends even if it fails, and the caller must still call close.
func (p *pipes) started() error {
	defer p.closeChild()
	if p.console == nil {
		return nil
	}
	terminal, err := receiveFile(p.console)
	if err != nil {
		return err
	}
	p.terminal = terminal
	p.stdin = terminal
	p.outputs[protocol.FrameStdout] = terminal
	return nil
}

// copyTo sends all output to the peer as frames, until drain is called. If a write fails, the output is dropped, because
// the peer has disconnected and the process is about to be killed.
func (p *pipes) copyTo(out *frameWriter) {
	for kind, file := range p.outputs {
		p.copying.Go(func() {
			buffer := make([]byte, protocol.MaxFrame/2)
			for {
				if p.exited.Load() {
					_ = file.SetReadDeadline(time.Now().Add(execDrainTimeout)) // if the file is closed, the read fails too
				}
				n, err := file.Read(buffer)
				if n > 0 {
					_ = out.write(kind, buffer[:n])
				}
				if err != nil { // the end of a pipe, EIO of a terminal, or a deadline
					return
				}
			}
		})
	}
}

// drain waits for the remaining output after the process has exited.
func (p *pipes) drain() {
	p.exited.Store(true)
	for _, file := range p.outputs {
		_ = file.SetReadDeadline(time.Now().Add(execDrainTimeout))
	}
	p.copying.Wait()
}

// inputPollInterval is how often a blocked write of input checks whether the peer has hung up.
const inputPollInterval = time.Second

// feed forwards the peer's input and terminal sizes until it disconnects. While a write is blocked, it uses hungUp to
// detect that. Any read error counts as a disconnect. Failures to close the input or to resize the terminal are ignored.
func (p *pipes) feed(in *protocol.Reader, hungUp func() bool) {
	for {
		kind, content, err := in.ReadFrame()
		if err != nil {
			return
		}
		switch kind {
		case protocol.FrameStdin:
			if !p.input(content, hungUp) {
				return
			}
		case protocol.FrameStdinEnd:
			p.endInput()
		case protocol.FrameResize:
			resize(p.terminal, content)
		}
	}
}

// input writes to the process. If the write fails, usually because the process has closed its input, this and all later
// input is discarded. It returns false if the peer has disconnected.
func (p *pipes) input(content []byte, hungUp func() bool) bool {
	p.mu.Lock()
	stdin := p.stdin
	p.mu.Unlock()
	gone, err := writeInput(stdin, content, hungUp)
	if err != nil {
		p.endInput()
	}
	return !gone
}

// endOfInput is Ctrl-D, which a terminal treats as EOF.
const endOfInput = 4

func (p *pipes) endInput() {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stdin == nil:
	case p.stdin == p.terminal:
		_ = p.stdin.SetWriteDeadline(time.Now().Add(inputPollInterval)) // the previous write's deadline may have passed
		_, _ = p.stdin.Write([]byte{endOfInput})
	default:
		_ = p.stdin.Close()
	}
	p.stdin = nil
}

func (p *pipes) closeChild() {
	for _, f := range p.child {
		f.Close()
	}
	p.child = nil
	if p.console != nil {
		p.console.Close()
		p.console = nil
	}
}

// close closes all descriptors. Copying must have finished.
func (p *pipes) close() {
	p.closeChild()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stdin != nil && p.stdin != p.terminal {
		p.stdin.Close()
	}
	p.stdin = nil
	for _, f := range p.outputs {
		f.Close()
	}
}
