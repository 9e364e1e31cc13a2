package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"
)

type handedConn struct {
	Service types.NamespacedName `json:"service"`
	Client  handedSocket         `json:"client"`
	Backend handedSocket         `json:"backend"`
	// Pod is missing if a proxy of v0.4.0 has handed the connection over.
	Pod netip.Addr `json:"pod,omitzero"`
}

type handedSocket struct {
	FD      int    `json:"fd"`
	Pending []byte `json:"pending,omitempty"`
	Ended   bool   `json:"ended,omitempty"`
	Broken  bool   `json:"broken,omitempty"`
}

type handedClient struct {
	FD   int            `json:"fd"`
	From netip.AddrPort `json:"from"`
}

// releaseLoop moves the sockets of a stopped loop to h, and closes the loop.
func releaseLoop(l *loop, h *Handover) {
	if l.holding {
		l.releaseHandshakes()
	}
	for c := range l.timed {
		switch {
		case c.state == relaying:
		case c.stats == &l.tunnels.stats:
			l.finish(c, true) // the entry dials the backend directly
		default:
			l.closeSetAside(c.attempt)
			l.closeSocket(&c.backend, true)
			resetOnClose(c.client.fd)
			l.waiting = append(l.waiting, handedClient{c.client.fd, c.attempt.from})
		}
	}
	for _, s := range l.sockets {
		if s != nil && s == &s.conn.client {
			client := releaseSocket(l, s)
			backend := releaseSocket(l, &s.conn.backend)
			h.Conns = append(h.Conns, handedConn{Service: s.conn.stats.name, Client: client, Backend: backend, Pod: s.conn.pod})
		}
	}
	for _, fd := range l.listeners {
		addr, _ := localAddr(fd) // it is bound
		h.Listeners = append(h.Listeners, handedListener{fd, tcp, addr})
	}
	h.Clients = append(h.Clients, l.waiting...)
	l.close()
}

// releaseSocket prepares one side of a connection for the handover, and moves the bytes in its pipe into memory.
func releaseSocket(l *loop, s *socket) handedSocket {
	resetOnClose(s.fd)
	if p := s.pipe; p != nil {
		rest := make([]byte, p.size)
		n, _ := unix.Read(p.out, rest) // a pipe gives all its bytes at once
		s.pending = append(s.pending, rest[:max(n, 0)]...)
		if n != p.size {
			s.ended = true
			s.broken = true
		}
		l.copier.discard(s)
	}
	return handedSocket{FD: s.fd, Pending: s.pending, Ended: s.ended, Broken: s.broken}
}

// adoptConn adds a connection to a loop that does not run yet. The first epoll events report the state of its sockets.
func adoptConn(l *loop, handed handedConn, counted *stats) {
	c := &conn{stats: counted, state: relaying, pod: handed.Pod}
	adopt := func(s handedSocket) socket {
		finishOnClose(s.FD)
		return socket{conn: c, fd: s.FD, pending: s.Pending, ended: s.Ended, broken: s.Broken}
	}
	c.client = adopt(handed.Client)
	c.backend = adopt(handed.Backend)
	l.limiter.add(counted)
	// At the entry of a tunnel, the peer is the exit, which counts the connection too. A broken socket has no peer.
	if peer, err := peerAddr(c.backend.fd); err == nil && !c.pod.IsValid() {
		c.pod = peer.Addr()
	}
	l.podConns.add(c, 1)
	l.timed[c] = struct{}{} // its keep-alive may not be set yet
	if l.watch(&c.client) != nil || l.watch(&c.backend) != nil {
		l.finish(c, true)
	}
}

// resumeLoop admits the waiting clients, and begins to accept.
func resumeLoop(l *loop) {
	waiting := l.waiting
	l.waiting = nil
	for _, c := range waiting {
		finishOnClose(c.FD)
		l.admit(c.FD, c.From)
	}
	l.pause(false)
}
