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

// tuning keeps a process that mostly sleeps small: few threads, and no garbage collection but for want of memory. The shim
// gives memory back when it has been quiet for a moment.
var tuning = []string{"GOMAXPROCS=2", "GOGC=off", "GOMEMLIMIT=12MiB"}

// process is a shim that was started and has no pod yet. It ends when this process does.
type process struct {
	cmd    *exec.Cmd
	folder io.WriteCloser // takes the pod's
	ready  *os.File
}

// begin starts one, out of reach of the terminal.
func begin(binary string) (*process, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	p := &process{cmd: exec.Command(binary, "serve"), ready: r}
	// nothing of the agent's is the shim's business
	p.cmd.Dir = "/"
	p.cmd.Env = tuning
	p.cmd.Stderr = os.Stderr         // until it has a log of its own
	p.cmd.ExtraFiles = []*os.File{w} // protocol.ReadyFD
	p.cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	p.folder, err = p.cmd.StdinPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return p, nil
}

// serve gives it the folder of its pod, and returns when it answers. From then on it outlives this process; if it ends
// before, Cleanup collects it.
func (p *process) serve(ctx context.Context, dir string) error {
	defer p.ready.Close()
	_, err := io.WriteString(p.folder, dir)
	err = errors.Join(err, p.folder.Close())
	keep := context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })
	said, readErr := io.ReadAll(io.LimitReader(p.ready, 64<<10))
	if keep() && string(said) == protocol.Ready {
		return p.cmd.Process.Release()
	}
	ended := p.cmd.Wait()
	if ctx.Err() != nil {
		return fmt.Errorf("gave up waiting: %w", ctx.Err())
	}
	return fmt.Errorf("%w: %s", errors.Join(err, readErr, ended), strings.TrimSpace(string(said)))
}

// end lets one go that no pod has come for.
func (p *process) end() {
	p.folder.Close()
	p.ready.Close()
	_ = p.cmd.Wait()
}

// refillAfter is how long the next spare waits, for the pod that has taken one to start undisturbed.
const refillAfter = 150 * time.Millisecond

// Spares keeps shims that were started in advance, because starting the process is half of a pod's wait for its shim. It keeps
// two. When they are used up, further pods start their own shims.
type Spares struct {
	binary string
	ready  chan *process
}

// NewSpares has none before Run is called.
func NewSpares(binary string) *Spares { return &Spares{binary: binary, ready: make(chan *process, 1)} }

// Run keeps spare shims ready until ctx ends. It ignores a failed start, because a pod's own start reports the same error.
func (s *Spares) Run(ctx context.Context) {
	defer func() {
		if p := s.take(); p != nil {
			p.end()
		}
	}()
	for {
		if next, err := begin(s.binary); err == nil {
			select {
			case s.ready <- next:
			case <-ctx.Done():
				next.end()
				return
			}
		}
		if !sleep.For(ctx, refillAfter) {
			return
		}
	}
}

// take gives one, or nil.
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
