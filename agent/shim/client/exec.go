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

// Execution is a connection to an exec'd process, or to the first process of an attached container. One goroutine calls
// Output, and others may write.
type Execution struct {
	shim *Shim
	ctx  context.Context
	conn net.Conn
	in   *protocol.Reader
	stop func() bool

	mu sync.Mutex // orders writes
}

// Exec runs a process in a running container. The process and its session are killed when ctx is canceled, when Close is
// called, or when the calling process exits. A *protocol.Error has CodeRuntime if the command cannot be run, and CodeState
// if the container is not running. The caller must close the Execution.
func (s *Shim) Exec(ctx context.Context, id string, exec protocol.Exec) (*Execution, error) {
	return s.open(ctx, protocol.Request{Op: protocol.OpExec, ID: id, Exec: &exec})
}

// Attach connects to the input and output of a container's first process until it exits. Canceling ctx or calling Close
// detaches without affecting the process. A client that stops reading for too long is disconnected, so that it does not
// block the container. Errors are as for Exec. See protocol.Request for replay.
func (s *Shim) Attach(ctx context.Context, id string, replay protocol.Offsets) (*Execution, error) {
	return s.open(ctx, protocol.Request{Op: protocol.OpAttach, ID: id, Replay: &replay})
}

// open sends a request whose response is followed by frames.
func (s *Shim) open(ctx context.Context, request protocol.Request) (*Execution, error) {
	conn, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	e := &Execution{shim: s, ctx: ctx, conn: conn, in: protocol.NewReader(conn)}
	e.stop = context.AfterFunc(ctx, func() { conn.Close() })
	if err := e.handshake(request); err != nil {
		e.Close()
		return nil, err
	}
	return e, nil
}

// handshake sends the request and reads its response.
func (e *Execution) handshake(request protocol.Request) error {
	if err := protocol.Write(e.conn, request); err != nil {
		return e.shim.connectionError(e.ctx, err)
	}
	var response protocol.Response
	if err := e.in.Read(&response); err != nil {
		return e.shim.connectionError(e.ctx, err)
	}
	if response.Error != nil {
		return response.Error
	}
	return nil
}

// Write sends input to the process. It blocks while the process is not reading.
func (e *Execution) Write(data []byte) (int, error) {
	written := 0
	for len(data) > 0 {
		part := data[:min(len(data), protocol.MaxFrame)]
		if err := e.send(protocol.FrameStdin, part); err != nil {
			return written, err
		}
		written += len(part)
		data = data[len(part):]
	}
	return written, nil
}

// CloseWrite closes the process's input.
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
		return e.shim.connectionError(e.ctx, err)
	}
	return nil
}

// Output copies all output and returns the process's exit status. If a write to stdout or stderr fails, it returns that
// error, and Close then kills the process.
func (e *Execution) Output(stdout, stderr io.Writer) (protocol.ExecResult, error) {
	var result protocol.ExecResult
	for {
		kind, content, err := e.in.ReadFrame()
		if err != nil {
			return result, e.shim.connectionError(e.ctx, err)
		}
		switch kind {
		case protocol.FrameStdout:
			_, err = stdout.Write(content)
		case protocol.FrameStderr:
			_, err = stderr.Write(content)
		case protocol.FrameExit:
			if err := json.Unmarshal(content, &result); err != nil {
				return result, fmt.Errorf("shim in %s: decode the exit status: %w", e.shim.dir, err)
			}
			return result, nil
		}
		if err != nil {
			return result, err
		}
	}
}

// Close disconnects, which kills an exec'd process that is still running. It may be called at any time, and more than once.
func (e *Execution) Close() {
	e.stop()
	e.conn.Close()
}
