package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/sleep"
)

// runtimeEnv keeps the mostly idle shim small: it has few threads, and collects garbage only near its memory limit. The
// shim also returns memory to the kernel after it has been idle for a while.
var runtimeEnv = []string{"GOMAXPROCS=2", "GOGC=off", "GOMEMLIMIT=12MiB"}

// process is a shim that has started but has no pod yet. It exits when the agent does.
type process struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser // the shim's stdin, from which it reads the pod's directory
	ready *os.File
}

// startProcess starts a shim in its own session, so that signals from the terminal do not reach it.
func startProcess(binary string) (*process, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	p := &process{cmd: exec.Command(binary, "serve"), ready: r}
	// The shim inherits neither the agent's working directory nor its environment.
	p.cmd.Dir = "/"
	p.cmd.Env = runtimeEnv
	p.cmd.Stderr = os.Stderr         // until it has a log of its own
	p.cmd.ExtraFiles = []*os.File{w} // protocol.ReadyFD
	p.cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	p.stdin, err = p.cmd.StdinPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return p, nil
}

// serve sends the shim its pod's directory, and waits until it is ready. From then on the shim outlives this process. If it
// exits first, Cleanup reaps it.
func (p *process) serve(ctx context.Context, dir string) error {
	defer p.ready.Close()
	// Only the shim's reply decides about success. Errors from writing and reading just help to explain a failure.
	_, err := io.WriteString(p.stdin, dir)
	err = errors.Join(err, p.stdin.Close())
	cancelKill := context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })
	reply, readErr := io.ReadAll(io.LimitReader(p.ready, 64<<10))
	notKilled := cancelKill()
	if notKilled && string(reply) == protocol.Ready {
		return p.cmd.Process.Release()
	}
	waitErr := p.cmd.Wait()
	if ctx.Err() != nil {
		return fmt.Errorf("gave up waiting: %w", ctx.Err())
	}
	return fmt.Errorf("%w: %s", errors.Join(err, readErr, waitErr), strings.TrimSpace(string(reply)))
}

// stop makes an unused spare exit, and waits for it.
func (p *process) stop() {
	p.stdin.Close()
	p.ready.Close()
	_ = p.cmd.Wait() // the exit status of an unused spare does not matter
}

// refillDelay delays the start of the next spare, so that it does not slow down the pod that took the last one.
const refillDelay = 150 * time.Millisecond

// Spares keeps shims that were started in advance, because starting the process is half of a pod's wait for its shim. It
// keeps two. When they are used up, further pods start their own shims.
type Spares struct {
	binary string
	ready  chan *process
}

// NewSpares returns an empty pool, which Run fills.
func NewSpares(binary string) *Spares { return &Spares{binary: binary, ready: make(chan *process, 1)} }

// Run keeps spare shims ready until ctx is canceled. It ignores a failed start, because a pod's own start reports the same
// error.
func (s *Spares) Run(ctx context.Context) {
	defer func() {
		if p := s.take(); p != nil {
			p.stop()
		}
	}()
	for {
		if next, err := startProcess(s.binary); err == nil {
			select {
			case s.ready <- next:
			case <-ctx.Done():
				next.stop()
				return
			}
		}
		if !sleep.For(ctx, refillDelay) {
			return
		}
	}
}

// take returns a spare, or nil if none is ready.
func (s *Spares) take() *process {
	if s == nil {
		return nil
	}
	select {
	case p := <-s.ready:
		return p
	default:
		return nil
	}
}
