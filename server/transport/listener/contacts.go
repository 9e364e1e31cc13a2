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

// Contacts knows when named clients last sent anything, HTTP/2 pings included. It asks the kernel, so it costs a request
// nothing and is right while this process is starved. Any goroutine may use it.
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
	} else if c.conns[name] = slices.DeleteFunc(c.conns[name], func(o *tls.Conn) bool { return o == secure }); len(c.conns[name]) == 0 {
		delete(c.conns, name)
	}
}

// Heard reports whether the client has sent data within the last d, on a connection that is still open.
func (c *Contacts) Heard(name string, d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.conns[name], func(conn *tls.Conn) bool { return receivedWithin(conn.NetConn(), d) })
}

func receivedWithin(conn net.Conn, d time.Duration) (yes bool) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err == nil && raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		yes = err == nil && info.State == unix.BPF_TCP_ESTABLISHED && time.Duration(info.Last_data_recv)*time.Millisecond < d
	}) == nil && yes
}
