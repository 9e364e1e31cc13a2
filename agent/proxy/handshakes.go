package proxy

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/nflog"
)

const (
	holdGroup = 7200
	// maxHandshakes limits the dials on behalf of clients whose source address may still be forged. Beyond it, handshakes
	// complete without waiting for a backend.
	maxHandshakes = 1024
	// clientTimeout bounds how long a backend's connection waits for its client. It allows for two lost packets.
	clientTimeout = 4 * time.Second
)

// flow identifies a client's connection.
type flow struct{ from, to netip.AddrPort }

// handshakes are the connections whose SYN-ACK the kernel has held back. One loop owns them, and dials their backends.
// The loop that accepts a client takes its connection over.
type handshakes struct {
	log     *nflog.Socket
	sockets segmentSockets
	dialing map[flow]*conn

	count atomic.Int32 // the length of dialed, so that take needs no lock while it is empty
	mu    sync.Mutex
	// dialed has the connections that wait for the client's last packet. No loop polls their sockets.
	dialed map[flow]*conn
}

// open creates the sockets and tells the kernel where to send held packets.
func (h *handshakes) open(cfg *Config) error {
	h.sockets = segmentSockets{}
	h.dialing = map[flow]*conn{}
	h.dialed = map[flow]*conn{}
	err := cfg.Enter(func() (err error) {
		h.log, err = nflog.Open(holdGroup, maxSynAck)
		return err
	})
	if err == nil {
		err = h.sockets.open(cfg)
	}
	if err == nil {
		err = cfg.Holder.SetHoldGroup(holdGroup)
	}
	if err != nil {
		h.close()
	}
	return err
}

func (h *handshakes) close() {
	if h.log != nil {
		h.log.Close()
	}
	for _, fd := range h.sockets {
		closeFD(fd)
	}
	h.log = nil
	h.sockets = nil
}

// take returns the connection that waits for this client, or nil.
func (h *handshakes) take(client flow) *conn {
	if h.count.Load() == 0 {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.dialed[client]
	delete(h.dialed, client)
	h.count.Store(int32(len(h.dialed)))
	return c
}

func (h *handshakes) awaits(client flow) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.dialed[client] != nil
}

// readHandshakes reads a batch of held SYN-ACKs.
func (l *loop) readHandshakes() {
	for range batchSize {
		packet := l.handshakes.log.Receive()
		if packet == nil {
			return
		}
		if synAck, ok := parseSegment(packet); ok {
			l.beginHandshake(synAck)
		}
	}
}

// beginHandshake dials a backend for the client of a held SYN-ACK. If there is no reason or no room to hold the packet,
// it sends it on at once.
func (l *loop) beginHandshake(synAck segment) {
	h := &l.handshakes
	f := flow{synAck.to, synAck.from}
	if c := h.dialing[f]; c != nil { // the client may have begun again, with other sequence numbers
		c.attempt.synAck = &synAck
		return
	}
	r := l.table.find(destination{tcp, f.to})
	if !r.holdsHandshakes() || h.awaits(f) || len(h.dialing)+int(h.count.Load()) >= maxHandshakes {
		h.sockets.send(synAck)
		return
	}
	client, ok := l.cfg.clientOf(f.from, f.to)
	if !ok || !l.limiter.acquire(r.stats) {
		h.sockets.send(synAck.resets())
		return
	}
	c := l.newConn(r, -1, f)
	c.attempt.picker = newPicker(&l.cfg, r, client, f.to.Port())
	c.attempt.synAck = &synAck
	h.dialing[f] = c
	l.dialNext(c)
}

// refuseHandshake resets both ends of a held handshake after no backend has accepted.
func (l *loop) refuseHandshake(c *conn) {
	delete(l.handshakes.dialing, c.attempt.flow)
	l.handshakes.sockets.send(c.attempt.synAck.resets())
}

// completeHandshake sends the held SYN-ACK, and parks the backend's connection for whichever loop accepts the client.
func (l *loop) completeHandshake(c *conn) {
	h := &l.handshakes
	a := c.attempt
	fd := c.backend.fd
	delete(h.dialing, a.flow)
	delete(l.timed, c)
	l.sockets[fd] = nil
	c.deadline = l.now + clientTimeout
	_ = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_DEL, fd, nil)
	h.mu.Lock()
	h.dialed[a.flow] = c
	h.count.Store(int32(len(h.dialed)))
	h.mu.Unlock()
	h.sockets.send(*a.synAck)
}

// expireHandshakes closes the backend connections whose clients have not arrived by now.
func (l *loop) expireHandshakes(now time.Duration) {
	h := &l.handshakes
	h.mu.Lock()
	defer h.mu.Unlock()
	for f, c := range h.dialed {
		if now >= c.deadline {
			delete(h.dialed, f)
			l.finish(c, true)
		}
	}
	h.count.Store(int32(len(h.dialed)))
}

// releaseHandshakes leaves the clients to the next proxy, which finds them in the listeners' queues.
func (l *loop) releaseHandshakes() {
	for _, c := range l.handshakes.dialing {
		l.handshakes.sockets.send(*c.attempt.synAck)
		l.finish(c, true)
	}
	l.expireHandshakes(uptime() + clientTimeout)
	l.handshakes.close()
}
