package agenttunnel

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// stream makes a yamux stream behave like a TCP connection.
type stream struct {
	net.Conn
	isClosed atomic.Bool
}

// Read reports a timeout as the standard library does. With the error of yamux, crypto/tls would fail all later reads too, and
// net/http uses a timeout to hand a connection over for exec and port-forward.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	switch {
	case err != nil && s.isClosed.Load():
		err = net.ErrClosed
	case errors.Is(err, yamux.ErrTimeout):
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// Close also interrupts a read, which yamux would let wait for the other side.
func (s *stream) Close() error {
	s.isClosed.Store(true)
	return errors.Join(s.Conn.Close(), s.SetReadDeadline(time.Now()))
}

// streams is the agent's end of a tunnel.
type streams struct{ net.Listener }

// Accept fails only when the tunnel has closed. It hides the cause's type, because net/http would retry forever after a timeout.
func (l streams) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", net.ErrClosed, err.Error())
	}
	return &stream{Conn: conn}, nil
}
