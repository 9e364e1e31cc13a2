package pki

import (
	"crypto/x509"
	"maps"
	"net"
	"sync"
	"syscall"
)

// minSweep is the fewest connections at which add looks for closed ones to forget.
const minSweep = 64

// clients remembers the certificates of accepted connections, because TLS checks a certificate only in the handshake.
type clients struct {
	mu    sync.Mutex
	conns map[net.Conn]*x509.Certificate // guarded by mu; closed connections stay until the next sweep
	swept int                            // connections after the last sweep; guarded by mu
}

func (c *clients) add(conn net.Conn, cert *x509.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.conns) >= 2*c.swept+minSweep {
		maps.DeleteFunc(c.conns, func(conn net.Conn, _ *x509.Certificate) bool { return isClosed(conn) })
		c.swept = len(c.conns)
	}
	c.conns[conn] = cert
}

func (c *clients) disconnect(rejected func(*x509.Certificate) bool) {
	c.mu.Lock()
	conns := maps.Clone(c.conns) // handshakes must not wait for rejected
	c.mu.Unlock()
	for conn, cert := range conns {
		if rejected(cert) {
			_ = conn.Close() // it may be closed already
		}
	}
}

func isClosed(conn net.Conn) bool {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}
