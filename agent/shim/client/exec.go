package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// Execution is a process that runs in a container, or a container's first process that was joined. One goroutine reads (Output); others may write.
type Execution struct {
	shim *Shim
	ctx  context.Context
	conn net.Conn
	in   *protocol.Reader
	stop func() bool

	mu sync.Mutex // orders writes
}

// Exec runs a process in a running container. The end of ctx, or Close, kills it with its session, and
// so does the end of this process. A *protocol.Error has CodeRuntime for what cannot be run, CodeState for a
// container that does not run. The caller closes the Execution.
func (s *Shim) Exec(ctx context.Context, id string, exec protocol.Exec) (*Execution, error) {
	return s.open(ctx, protocol.Request{Op: protocol.OpExec, ID: id, Exec: &exec})
}

// Attach joins a running container's first process: it gets the input, and all that it writes from now on comes back,
// until it has ended. The end of ctx, or Close, lets go of it and does not harm it. A peer that takes no output for
// long is let go, so that it does not hold up the container. Errors are those of Exec. For replay, see
// protocol.Request.
func (s *Shim) Attach(ctx context.Context, id string, replay protocol.Offsets) (*Execution, error) {
	return s.open(ctx, protocol.Request{Op: protocol.OpAttach, ID: id, Replay: &replay})
}

// open makes a request whose answer is followed by frames.
func (s *Shim) open(ctx context.Context, request protocol.Request) (*Execution, error) {
	conn, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	e := &Execution{shim: s, ctx: ctx, conn: conn, in: protocol.NewReader(conn)}
	e.stop = context.AfterFunc(ctx, func() { conn.Close() })
	var response protocol.Response
	err = protocol.Write(conn, request)
	if err == nil {
		err = e.in.Read(&response)
	}
	if err != nil {
		err = s.explain(ctx, err)
	} else if response.Error != nil {
		err = response.Error
	}
	if err != nil {
		e.Close()
		return nil, err
	}
	return e, nil
}

// Write gives the process input, and waits while it takes none.
func (e *Execution) Write(data []byte) (int, error) {
	written := 0
	for len(data) > 0 {
		part := data[:min(len(data), protocol.MaxFrame)]
		if err := e.send(protocol.FrameStdin, part); err != nil {
			return written, err
		}
		written = written + len(part)
		data = data[len(part):]
	}
	return written, nil
}

// CloseWrite ends the input.
func (e *Execution) CloseWrite() error { return e.send(protocol.FrameStdinEnd, nil) }

// Resize changes the terminal's size, if there is one.
func (e *Execution) Resize(size protocol.Size) error {
	data, err := json.Marshal(size)
	if err != nil {
		return err
	}
	return e.send(protocol.FrameResize, data)
}

func (e *Execution) send(kind protocol.FrameKind, content []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := protocol.WriteFrame(e.conn, kind, content); err != nil {
		return e.shim.explain(e.ctx, err)
	}
	return nil
}

// Output copies all output and returns how the process ended. A failed write to stdout or stderr is returned; the
// process is then killed by Close.
func (e *Execution) Output(stdout, stderr io.Writer) (protocol.ExecResult, error) {
	var result protocol.ExecResult
	for {
		kind, content, err := e.in.ReadFrame()
		if err != nil {
			return result, e.shim.explain(e.ctx, err)
		}
		switch kind {
		case protocol.FrameStdout:
			_, err = stdout.Write(content)
		case protocol.FrameStderr:
			_, err = stderr.Write(content)
		case protocol.FrameExit:
			if err := json.Unmarshal(content, &result); err != nil {
				return result, fmt.Errorf("shim in %s: how a process ended: %w", e.shim.dir, err)
			}
			return result, nil
		}
		if err != nil {
			return result, err
		}
	}
}

// Close ends the process if it still runs. It may be called at any time and again.
func (e *Execution) Close() {
	e.stop()
	e.conn.Close()
}
