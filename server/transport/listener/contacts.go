package listener

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Contacts tracks when each named client last sent any data, including HTTP/2 pings. It asks the kernel, so it adds no cost
// to requests and stays accurate when this process is starved of CPU. It is safe for concurrent use.
type Contacts struct {
	nameOf func(*x509.Certificate) (string, bool)

	mu    sync.Mutex
	conns map[string][]*tls.Conn // by name; guarded by mu
}

// NewContacts follows the clients for whose certificates nameOf has a name.
func NewContacts(nameOf func(*x509.Certificate) (string, bool)) *Contacts {
	return &Contacts{nameOf: nameOf, conns: map[string][]*tls.Conn{}}
}

// Track is the ConnState of the HTTP server that serves Listener.API.
func (c *Contacts) Track(conn net.Conn, state http.ConnState) {
	secure, ok := conn.(*tls.Conn)
	if !ok || state == http.StateActive || state == http.StateIdle {
		return
	}
	chains := secure.ConnectionState().VerifiedChains
	if len(chains) == 0 {
		return
	}
	name, ok := c.nameOf(chains[0][0])
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if state == http.StateNew {
		c.conns[name] = append(c.conns[name], secure)
		return
	}
	c.conns[name] = slices.DeleteFunc(c.conns[name], func(o *tls.Conn) bool { return o == secure })
	if len(c.conns[name]) == 0 {
		delete(c.conns, name)
	}
}

// Heard reports whether the client has sent data within the last d, on a connection that is still open.
func (c *Contacts) Heard(name string, d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.conns[name], func(conn *tls.Conn) bool { return receivedWithin(conn.NetConn(), d) })
}

// receivedWithin reports whether the connection is established and has received data within d. It returns false if the
// kernel cannot be asked.
func receivedWithin(conn net.Conn, d time.Duration) bool {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	var info *unix.TCPInfo
	var infoErr error
	err = raw.Control(func(fd uintptr) {
		info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	})
	if err != nil || infoErr != nil {
		return false
	}
	silence := time.Duration(info.Last_data_recv) * time.Millisecond
	return info.State == unix.BPF_TCP_ESTABLISHED && silence < d
}
