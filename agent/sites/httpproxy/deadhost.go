package httpproxy

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// ackTimeout is how long a backend's machine may acknowledge nothing. It bounds the wait if no server reports the machine as
	// lost. The kernel would otherwise retransmit for 15 minutes.
	ackTimeout = 10 * time.Second
	// smallMessage fits into the receive buffer of a backend that does not read yet.
	smallMessage = 16 << 10
)

// errNodeSilent means that the proxy has stopped waiting for a pod, because its node is lost or does not respond.
var errNodeSilent = errors.New("the pod's node does not respond")

// isDeadHost reports whether the proxy or the kernel has given up on a machine. If an ICMP error arrived earlier, the kernel
// reports that instead of ETIMEDOUT.
func isDeadHost(err error) bool {
	return errors.Is(err, errNodeSilent) ||
		errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// probeHost turns on TCP keepalives, so that the kernel notices if a backend's machine dies before it responds. It ignores
// errors, because the connection also works without keepalives.
func probeHost(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: ackTimeout / 2, Interval: ackTimeout / 10, Count: 5})
	}
}

// setAckTimeout limits how long sent data may go unacknowledged, where zero means no limit. Linux also applies the limit
// when the peer's receive buffer is full, so it must be off whenever a healthy backend may stop reading for a while. It is
// best effort and ignores errors.
func setAckTimeout(conn net.Conn, timeout time.Duration) {
	control(conn, func(fd int) {
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
	})
}

// control calls f with the descriptor of a connection, if there is one. If the connection is closed, f is not called.
func control(conn net.Conn, f func(fd int)) {
	if socket, ok := withoutTLS(conn).(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}

func withoutTLS(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}
