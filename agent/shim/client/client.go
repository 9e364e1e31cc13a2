package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// ErrGone means that no shim is serving the directory. Its containers are dead or must be killed, so call Cleanup.
var ErrGone = errors.New("the pod's shim is not running")

var errDisconnected = errors.New("closed the connection")

// dialTimeout bounds connecting, which a running shim accepts immediately.
const dialTimeout = 5 * time.Second

// Shim is a pod's shim.
type Shim struct {
	dir string
	log *slog.Logger
}

// Attach finds the shim that serves dir, such as after a restart of the agent.
// The error wraps ErrGone when there is none.
func Attach(ctx context.Context, dir string, log *slog.Logger) (*Shim, error) {
	s := Open(dir, log)
	if _, err := s.State(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// Renew sets the deadline at which the pod in dir is killed (protocol.Pod.Until). Zero removes the deadline.
func Renew(ctx context.Context, dir string, until time.Duration) error {
	_, err := Open(dir, nil).call(ctx, protocol.Request{Op: protocol.OpRenew, Until: until})
	return err
}

// Open returns a handle for the shim in dir without contacting it. If there is no shim, its calls fail with ErrGone. log
// may be nil.
func Open(dir string, log *slog.Logger) *Shim {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Shim{dir: dir, log: log}
}

// Dir is the pod's directory.
func (s *Shim) Dir() string { return s.dir }

// NamespacePath is where the pod's shared namespace "net", "ipc" or "uts" can be opened. Only "net" outlives the shim.
func (s *Shim) NamespacePath(name string) string {
	return s.dir + "/" + protocol.NamespaceIn + "/" + name
}

// StdinPath is the named pipe to the standard input of a container that was
// created with Stdin.
func (s *Shim) StdinPath(id string) string { return protocol.StdinPath(s.dir, id) }

// Create sets up a container without starting its command. It does nothing if a container with that ID exists, and leaves
// nothing behind on failure. A *protocol.Error with CodeRuntime carries the runtime's message, such as a missing command or
// a failed mount. CodeInvalid means that the request is wrong.
func (s *Shim) Create(ctx context.Context, c protocol.Container) error {
	_, err := s.call(ctx, protocol.Request{Op: protocol.OpCreate, Container: &c})
	return err
}

// Start runs the command of a created container. It does nothing if the container was already started.
func (s *Shim) Start(ctx context.Context, id string) error {
	_, err := s.call(ctx, protocol.Request{Op: protocol.OpStart, ID: id})
	return err
}

// Signal sends a signal to a container's first process, unless it has exited. SIGKILL kills all of the container's
// processes.
func (s *Shim) Signal(ctx context.Context, id string, sig int) error {
	_, err := s.call(ctx, protocol.Request{Op: protocol.OpSignal, ID: id, Signal: sig})
	return err
}

// Update changes the CPU and memory resources of a running container. Unset fields keep their values. A *protocol.Error
// with CodeRuntime means that the kernel rejected the change, for example a limit below current usage. The change may then
// be partly applied.
func (s *Shim) Update(ctx context.Context, id string, to specs.LinuxResources) error {
	_, err := s.call(ctx, protocol.Request{Op: protocol.OpUpdate, ID: id, Resources: &to})
	return err
}

// Remove deletes an exited container's runtime state, cgroup and record, but keeps its log. It succeeds for an unknown
// container. For one that has not exited, it returns a *protocol.Error with CodeState.
func (s *Shim) Remove(ctx context.Context, id string) error {
	_, err := s.call(ctx, protocol.Request{Op: protocol.OpRemove, ID: id})
	return err
}

// State returns the shim's current state.
func (s *Shim) State(ctx context.Context) (protocol.State, error) {
	response, err := s.call(ctx, protocol.Request{Op: protocol.OpState})
	if errors.Is(err, errDisconnected) {
		// A dying shim's socket can still accept a connection, which the kernel then resets. By now the socket is closed,
		// so a second attempt returns ErrGone.
		response, err = s.call(ctx, protocol.Request{Op: protocol.OpState})
	}
	if err != nil {
		return protocol.State{}, err
	}
	if response.State == nil {
		return protocol.State{}, fmt.Errorf("shim in %s: the response has no state", s.dir)
	}
	return *response.State, nil
}

// Watch sends the full state immediately and again after every change, such as a start, an exit or an OOM kill. A slow
// reader may miss intermediate states, but never the latest. The channel is closed when ctx is canceled or the shim exits.
// Call Attach to find out whether the shim is still there.
func (s *Shim) Watch(ctx context.Context) (<-chan protocol.State, error) {
	conn, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	if err := protocol.Write(conn, protocol.Request{Op: protocol.OpWatch}); err != nil {
		conn.Close()
		return nil, s.connectionError(ctx, err)
	}
	states := make(chan protocol.State)
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	go func() { // exits when ctx is canceled or the shim disconnects
		defer close(states)
		defer conn.Close()
		defer stop()
		in := protocol.NewReader(conn)
		for {
			var state protocol.State
			// Any read error ends the watch. The receiver sees only that the channel is closed.
			if in.Read(&state) != nil {
				return
			}
			select {
			case states <- state:
			case <-ctx.Done():
				return
			}
		}
	}()
	return states, nil
}

// Shutdown kills what is left of the pod. It returns when the shim has exited and only its directory and log remain. It may
// be called again, even after the shim has died.
func (s *Shim) Shutdown(ctx context.Context) error {
	state, err := s.State(ctx)
	if errors.Is(err, ErrGone) {
		return Cleanup(ctx, s.dir)
	}
	if err != nil {
		return err
	}
	// The PID belongs to the shim, which has just responded. If the shim has died since and its PID was reused, the next
	// call fails.
	process, err := unix.PidfdOpen(state.ShimPID, 0)
	if err != nil {
		return fmt.Errorf("shim in %s (pid %d): %w", s.dir, state.ShimPID, err)
	}
	defer unix.Close(process)
	if _, err := s.call(ctx, protocol.Request{Op: protocol.OpShutdown}); err != nil {
		return err
	}
	if err := waitExit(ctx, process); err != nil {
		return fmt.Errorf("shim in %s (pid %d) did not exit: %w", s.dir, state.ShimPID, err)
	}
	s.log.Debug("shim exited", "pod", state.PodUID, "pid", state.ShimPID)
	return Cleanup(ctx, s.dir)
}

// waitExit waits until the process of a pidfd has exited.
func waitExit(ctx context.Context, pidfd int) error {
	for ctx.Err() == nil {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 100)
		if n > 0 {
			return nil
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
	}
	return ctx.Err()
}

// call makes one request on a connection of its own.
func (s *Shim) call(ctx context.Context, request protocol.Request) (protocol.Response, error) {
	conn, err := s.dial(ctx)
	if err != nil {
		return protocol.Response{}, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	var response protocol.Response
	// A shim that rejects a message closes the connection before it has read all of it. Its response can still be read, so
	// a failed write is not final.
	writeErr := protocol.Write(conn, request)
	if errors.Is(writeErr, protocol.ErrTooLarge) {
		return response, protocol.Errorf(protocol.CodeInvalid, "%s: %s", request.Op, writeErr)
	}
	if err := protocol.NewReader(conn).Read(&response); err != nil {
		return response, s.connectionError(ctx, errors.Join(writeErr, err))
	}
	if response.Error != nil {
		return response, response.Error
	}
	return response, nil
}

func (s *Shim) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	var conn net.Conn
	err := protocol.SocketAddress(s.dir, func(address *net.UnixAddr) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", address.Name)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED) {
		return nil, fmt.Errorf("%w: %s", ErrGone, s.dir)
	}
	if err != nil {
		return nil, fmt.Errorf("shim in %s: %w", s.dir, err)
	}
	return conn, nil
}

// connectionError explains why a connection broke: either the caller gave up or the shim died.
func (s *Shim) connectionError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("shim in %s: %w", s.dir, context.Cause(ctx))
	}
	return fmt.Errorf("shim in %s %w: %w", s.dir, errDisconnected, err)
}
