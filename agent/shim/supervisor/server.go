//go:build linux && cgo

package supervisor

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

const (
	// maxConnections limits the resources that clients can tie up in the shim.
	maxConnections = 256
	// requestTimeout bounds how long a client may take to send its request.
	requestTimeout = 10 * time.Second
)

// server answers on the pod's socket.
type server struct {
	s        *Supervisor
	path     string
	listener *net.UnixListener
	slots    chan struct{} // one per connection
	serving  sync.WaitGroup
}

// listen opens the socket and starts answering.
func listen(s *Supervisor) (*server, error) {
	srv := &server{
		s: s, path: filepath.Join(s.dir, protocol.SocketName),
		slots: make(chan struct{}, maxConnections),
	}
	// This shim holds the directory's lock, so any existing socket belongs to a dead shim.
	if err := os.Remove(srv.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	err := protocol.SocketAddress(s.dir, func(address *net.UnixAddr) (err error) {
		srv.listener, err = net.ListenUnix("unix", address)
		return err
	})
	if err != nil {
		return nil, err
	}
	srv.listener.SetUnlinkOnClose(false) // its address refers to a descriptor that is already closed
	if err := os.Chmod(srv.path, 0o600); err != nil {
		return nil, errors.Join(err, srv.listener.Close())
	}
	srv.serving.Go(srv.accept)
	return srv, nil
}

func (srv *server) accept() {
	for {
		srv.slots <- struct{}{}
		conn, err := srv.listener.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // probably out of file descriptors, so try again shortly
			srv.s.log.Warn("cannot accept a connection", "error", err)
			<-srv.slots
			time.Sleep(100 * time.Millisecond)
			continue
		}
		go func() {
			defer func() { <-srv.slots }()
			defer conn.Close()
			srv.serve(conn)
		}()
	}
}

// close removes the socket and stops accepting. Connections end with the process.
func (srv *server) close() {
	_ = os.Remove(srv.path)
	srv.listener.Close()
	srv.serving.Wait()
}

// serve answers one connection. It ignores errors from writing a response or setting a deadline, because the connection is
// then unusable and the client's own read fails.
func (srv *server) serve(conn *net.UnixConn) {
	if !sameUser(conn) { // also if the credentials cannot be read
		return
	}
	_ = conn.SetReadDeadline(time.Now().Add(requestTimeout))
	var request protocol.Request
	in := protocol.NewReader(conn)
	if err := in.Read(&request); err != nil {
		if !errors.Is(err, io.EOF) {
			_ = protocol.Write(conn, responseFor(protocol.Errorf(protocol.CodeInvalid, "%s", err)))
		}
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	switch request.Op {
	case protocol.OpWatch:
		srv.watch(conn)
	case protocol.OpShutdown:
		srv.shutdown(conn)
	case protocol.OpExec:
		srv.exec(conn, in, request)
	case protocol.OpAttach:
		srv.attach(conn, in, request)
	case protocol.OpPause:
		srv.pause(conn, in, request.Limit)
	default:
		_ = protocol.Write(conn, srv.s.handle(request))
	}
}

// handle carries out a request that has one answer.
func (s *Supervisor) handle(request protocol.Request) protocol.Response {
	switch request.Op {
	case protocol.OpCreate:
		if request.Container == nil {
			return responseFor(protocol.Errorf(protocol.CodeInvalid, "create: no container given"))
		}
		return responseFor(s.create(*request.Container))
	case protocol.OpStart:
		return responseFor(s.start(request.ID))
	case protocol.OpSignal:
		return responseFor(s.signal(request.ID, request.Signal))
	case protocol.OpUpdate:
		return responseFor(s.update(request))
	case protocol.OpRemove:
		return responseFor(s.remove(request.ID))
	case protocol.OpRenew:
		return responseFor(s.deadline.set(request.Until))
	case protocol.OpState:
		state, _ := s.state()
		return protocol.Response{State: &state}
	}
	return responseFor(protocol.Errorf(protocol.CodeInvalid, "operation %q is not supported by this shim (version %s)",
		request.Op, protocol.Version))
}

// responseFor converts an outcome to a response. An error without a code gets CodeInternal.
func responseFor(err error) protocol.Response {
	if err == nil {
		return protocol.Response{}
	}
	var coded *protocol.Error
	if !errors.As(err, &coded) {
		coded = protocol.Errorf(protocol.CodeInternal, "%s", err)
	}
	return protocol.Response{Error: coded}
}

// shutdown sends its response before it tells the main loop to exit, or the client would never get it.
func (srv *server) shutdown(conn *net.UnixConn) {
	err := srv.s.shutdown(context.Background())
	if err == nil {
		_ = os.Remove(srv.path) // the agent's Cleanup removes the socket if this fails
	}
	// If the shutdown failed, the client gets the error and the shim keeps running.
	_ = protocol.Write(conn, responseFor(err))
	if err == nil {
		srv.s.end()
	}
}

// watch sends the state immediately and after every change. A slow reader may miss intermediate states, but never the
// latest.
func (srv *server) watch(conn *net.UnixConn) {
	hungUp := make(chan struct{})
	go func() { // ends when the connection does, at the latest when serve closes it
		defer close(hungUp)
		_, _ = io.Copy(io.Discard, conn)
	}()
	for {
		state, changed := srv.s.state()
		// A failed write means that the client has gone, which is how a watch normally ends.
		if err := protocol.Write(conn, state); err != nil {
			return
		}
		select {
		case <-changed:
		case <-hungUp:
			return
		case <-srv.s.ended:
			return
		}
	}
}

// sameUser reports whether the peer has the shim's UID. The socket's mode already enforces that, but this check still holds
// if the mode is lost. If the peer's credentials cannot be read, it returns false.
func sameUser(conn *net.UnixConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	same := false
	err = raw.Control(func(fd uintptr) {
		cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		same = err == nil && int(cred.Uid) == os.Getuid()
	})
	return err == nil && same
}
