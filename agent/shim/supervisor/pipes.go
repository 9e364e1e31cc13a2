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

// execDrain is how long after its end an execution's output may stay silent before it is over. What the process
// itself wrote is there at once; only a process that it left behind keeps the pipe open.
const execDrain = 500 * time.Millisecond

// pipes are the standard streams of an execution.
type pipes struct {
	child    []*os.File // what the process gets; closed once it has them
	console  *os.File   // receives the terminal; nil without one
	terminal *os.File   // nil without one
	outputs  map[protocol.FrameKind]*os.File
	ended    atomic.Bool // the process has ended
	copying  sync.WaitGroup

	mu    sync.Mutex
	stdin *os.File // nil when no input is taken (any more); guarded by mu
}

// openPipes makes them and gives the process its ends.
func openPipes(asked *protocol.Exec, process *libcontainer.Process) (_ *pipes, err error) {
	p := &pipes{outputs: map[protocol.FrameKind]*os.File{}}
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	if asked.TTY {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		p.console, process.ConsoleSocket = os.NewFile(uintptr(pair[0]), "console"), os.NewFile(uintptr(pair[1]), "console")
		p.child = append(p.child, process.ConsoleSocket)
		return p, nil
	}
	if asked.Stdin {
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

// started is called after the fork.
func (p *pipes) started() error {
	defer p.closeChild()
	if p.console == nil {
		return nil
	}
	terminal, err := receiveFile(p.console)
	if err != nil {
		return err
	}
	p.terminal, p.stdin = terminal, terminal
	p.outputs[protocol.FrameStdout] = terminal
	return nil
}

// copyTo sends all output in frames, until drain. Output that nobody takes is dropped: the peer has gone then, and
// the process is about to be ended.
func (p *pipes) copyTo(out *frameWriter) {
	for kind, file := range p.outputs {
		p.copying.Go(func() {
			buffer := make([]byte, protocol.MaxFrame/2)
			for {
				if p.ended.Load() {
					_ = file.SetReadDeadline(time.Now().Add(execDrain))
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

// drain waits for the last output, after the end of the process.
func (p *pipes) drain() {
	p.ended.Store(true)
	for _, file := range p.outputs {
		_ = file.SetReadDeadline(time.Now().Add(execDrain))
	}
	p.copying.Wait()
}

// inputWait is how often a peer is looked after whose input nobody takes.
const inputWait = time.Second

// feed takes input and sizes from the peer until it closes; hungUp tells whether it has, while its input waits.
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

// input hands bytes to the process; one that has closed its input gets none. It returns false if the peer has gone.
func (p *pipes) input(content []byte, hungUp func() bool) bool {
	p.mu.Lock()
	stdin := p.stdin
	p.mu.Unlock()
	gone, err := pour(stdin, content, hungUp)
	if err != nil {
		p.endInput()
	}
	return !gone
}

// endOfInput is what a terminal takes for the end: control-D.
const endOfInput = 4

func (p *pipes) endInput() {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stdin == nil:
	case p.stdin == p.terminal:
		_ = p.stdin.SetWriteDeadline(time.Now().Add(inputWait)) // that of the last input may be over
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

// close closes everything; nothing copies any more.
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
