package httpproxy

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/agent/silence"
)

// podSockets lists the open connections to endpoints, so that they can be closed when their node dies. The endpoints cannot do
// that, because the pods of a lost node have left their Services by then.
type podSockets struct {
	nodes *silence.Latest

	mu      sync.Mutex
	open    map[*podSocket]struct{}
	recheck *time.Timer // nil unless a verdict is pending
}

// podSocket is a connection that is listed until it is closed.
type podSocket struct {
	*net.TCPConn
	all    *podSockets
	pod    netip.Addr
	vigil  silence.Vigil // guarded by all.mu
	isDead atomic.Bool
}

// SetSilence tells the proxy which nodes do not respond. Calls must not overlap.
func (p *Proxy) SetSilence(nodes silence.Nodes) {
	old, _ := p.config.nodes.Get()
	p.config.nodes.Set(nodes)
	if old.AnyMayBeDead() || nodes.AnyMayBeDead() {
		p.config.sockets.checkAll()
	}
}

// add returns the connection to use instead of conn.
func (s *podSockets) add(conn net.Conn, pod netip.Addr) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	socket := &podSocket{TCPConn: tcp, all: s, pod: pod}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[socket] = struct{}{}
	s.check(socket)
	return socket
}

func (s *podSockets) checkAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recheck != nil {
		s.recheck.Stop()
		s.recheck = nil
	}
	for socket := range s.open {
		s.check(socket)
	}
}

// check closes a socket if it has died with its node. The caller holds s.mu.
func (s *podSockets) check(socket *podSocket) {
	node := s.nodes.Of(socket.pod)
	if !node.MayBeDead() && !socket.vigil.IsActive() {
		return
	}
	var verdict silence.Verdict
	control(socket.TCPConn, func(fd int) { verdict = socket.vigil.Check(fd, node) })
	switch verdict {
	case silence.Recovered:
		probeHost(socket.TCPConn)
	case silence.Undecided:
		if s.recheck == nil {
			s.recheck = time.AfterFunc(silence.RecheckInterval, s.checkAll)
		}
	case silence.Reset:
		delete(s.open, socket)
		socket.isDead.Store(true)
		socket.SetLinger(0) // or the kernel would go on sending a request that has failed
		socket.TCPConn.Close()
	}
}

func (c *podSocket) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	if err != nil && c.isDead.Load() {
		return n, errNodeSilent
	}
	return n, err
}

func (c *podSocket) Close() error {
	c.all.mu.Lock()
	delete(c.all.open, c)
	c.all.mu.Unlock()
	return c.TCPConn.Close()
}
