package proxy

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/client"
)

const (
	// sessionIdleTimeout is how long a UDP client keeps its backend without a datagram in either direction.
	sessionIdleTimeout = time.Minute
	// maxQuerySize is where a DNS query is cut off. Real queries are far shorter.
	maxQuerySize = 1232
)

// udpRelay passes the datagrams of one IP family to backends and to DNS.
type udpRelay struct {
	*dataPath
	socket  *datagramSocket
	queries *handlers
	readers sync.WaitGroup
	stopped atomic.Bool
	shedder shedder

	// The DNS answers to the current batch.
	answers   []mmsghdr
	envelopes [batchSize]envelope
	texts     [batchSize][]byte

	mu         sync.Mutex // guards what follows
	sessions   map[sessionKey]*session
	unanswered []handedQuery
}

// session is a UDP client's own socket to one backend.
type session struct {
	key     sessionKey
	client  netip.Addr
	backend destination
	stats   *stats
	conn    pollable
	used    atomic.Int64 // uptime

	exit *exit // at the entry of a tunnel
	// A tunnel's header begins each datagram on the client's side at the exit, and on the backend's side at the entry.
	clientHeader, backendHeader []byte
}

// run relays until ctx ends, and leaves all sockets open.
func (u *udpRelay) run(ctx context.Context) {
	if !client.AwaitAll(ctx, u.resumed) {
		return
	}
	resumeRelay(u)
	context.AfterFunc(ctx, u.socket.listener.interrupt)
	u.socket.receive(u.handle, func() {
		if len(u.answers) > 0 {
			u.socket.send(u.answers...)
			u.answers = u.answers[:0]
		}
	})
	u.stopped.Store(true)
	for _, s := range u.allSessions() {
		s.conn.interrupt()
	}
	u.readers.Wait()
}

func (u *udpRelay) allSessions() []*session {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Collect(maps.Values(u.sessions))
}

func (u *udpRelay) handle(key sessionKey, payload []byte) {
	if u.shed(key, len(payload)) {
		return
	}
	if u.cfg.DNS != nil && key.to == u.cfg.DNSAddr {
		u.resolve(key, payload[:min(len(payload), maxQuerySize)])
		return
	}
	u.mu.Lock()
	s := u.sessions[key]
	u.mu.Unlock()
	if s != nil {
		if bytes.HasPrefix(payload, s.clientHeader) && u.isValid(s) && u.forward(s, payload) {
			return
		}
		u.end(s)
	}
	s = u.begin(key, payload)
	if s != nil {
		u.forward(s, payload)
	}
}

// isValid reports whether the session's backend still serves and is still permitted. It runs for every datagram, so that
// a change of endpoints or policies does not require a search through all sessions.
func (u *udpRelay) isValid(s *session) bool {
	r := u.table.find(destination{udp, s.key.to})
	if r == nil {
		return false
	}
	serving := r.kind == tunnelRoute || contains(r.serving, r.listed(s.backend.addr))
	if !serving || !u.cfg.Permits(s.client, uint8(udp), s.backend.addr) {
		return false
	}
	return s.exit == nil || u.tunnels.isUp(s.exit)
}

// forward sends a datagram to the backend, and returns false if the session is broken. A datagram that is too large, or
// finds no buffer space, is dropped without breaking the session.
func (u *udpRelay) forward(s *session, payload []byte) bool {
	payload = payload[len(s.clientHeader):]
	s.used.Store(int64(uptime()))
	s.stats.toBackend.Add(uint64(len(payload)))
	if s.exit != nil {
		payload = slices.Concat(s.backendHeader, payload)
	}
	var sendErr error
	if err := s.conn.raw.Control(func(fd uintptr) { _, sendErr = send(int(fd), payload) }); err != nil {
		return false
	}
	return u.survives(s, sendErr)
}

// survives reports whether a session can continue after a system call has returned err. If not, it records the failure of
// the tunnel or backend.
func (u *udpRelay) survives(s *session, err error) bool {
	switch {
	case err == nil, err == unix.EAGAIN, err == unix.ENOBUFS, err == unix.EMSGSIZE:
		return true
	case s.exit != nil:
		u.tunnels.setUp(s.exit, false)
	default:
		u.noteFailure(s.stats, s.backend)
	}
	return false
}

// begin returns a new session, or nil if there is no backend or no room.
func (u *udpRelay) begin(key sessionKey, payload []byte) *session {
	r := u.table.find(destination{udp, key.to})
	client, ok := u.cfg.clientOf(key.client, key.to)
	if r == nil || !ok {
		return nil
	}
	s := &session{key: key, client: client, stats: r.stats}
	if r.kind == tunnelRoute {
		s.client, r = u.tunnels.verify(udp, key.client, payload)
		if r == nil {
			s.stats.failures[denied].Add(1)
			return nil
		}
		if len(r.backends) == 0 {
			u.socket.send(new(envelope).reply(key, []byte{backendRefused}))
			return nil
		}
		s.clientHeader = slices.Clone(payload[:headerSize])
	}
	if !u.limiter.acquire(s.stats) {
		return nil
	}
	if !u.dial(s, r) {
		u.limiter.release(s.stats)
		return nil
	}
	u.mu.Lock()
	u.sessions[key] = s
	u.mu.Unlock()
	u.startAnswering(s)
	return s
}

func (u *udpRelay) startAnswering(s *session) {
	s.used.Store(int64(uptime()))
	u.readers.Go(func() {
		u.answer(s)
		if !u.stopped.Load() {
			u.end(s)
		}
		u.limiter.release(s.stats)
	})
}

// dial connects the session to the first backend that works, and reports whether it found one.
func (u *udpRelay) dial(s *session, r *route) bool {
	k := newPicker(&u.cfg, r, s.client, s.key.to.Port())
	for {
		addr, ok := k.next(u.dataPath, uptime())
		if !ok {
			u.noteRejection(&k, s.backend.addr.IsValid())
			return false
		}
		s.backend = destination{udp, addr}
		// If the tunnel cannot be dialed, dial the backend directly. If that fails too, go on to the next backend.
		if e := u.tunnels.exitFor(s.client, s.backend); e != nil {
			if fd, header, err := u.tunnels.dial(e, s.client, addr); err == nil {
				s.conn = newPollable(fd)
				s.exit = e
				s.backendHeader = header
				return true
			}
		}
		if fd, err := u.dialer.dial(s.client, s.backend); err == nil {
			s.conn = newPollable(fd)
			return true
		}
		u.noteFailure(s.stats, s.backend)
	}
}

// end removes a session and closes its socket. It is idempotent.
func (u *udpRelay) end(s *session) {
	u.mu.Lock()
	if u.sessions[s.key] == s {
		delete(u.sessions, s.key)
	}
	u.mu.Unlock()
	_ = s.conn.file.Close()
}

// answerBuffer is held by a session only while it has a datagram, since most sessions wait.
type answerBuffer struct {
	envelope envelope
	data     [headerSize + maxDatagram]byte
}

var answerBuffers = sync.Pool{New: func() any { return new(answerBuffer) }}

// answer passes the backend's datagrams to the client until the session ends.
func (u *udpRelay) answer(s *session) {
	alive := true
	pass := func(fd uintptr) (done bool) {
		buf := answerBuffers.Get().(*answerBuffer)
		defer answerBuffers.Put(buf)
		prefix := copy(buf.data[:], s.clientHeader)
		n, err := recv(int(fd), buf.data[prefix:])
		if err == unix.EAGAIN {
			return false
		}
		alive = u.survives(s, err) && u.isValid(s)
		// A datagram with a different header belongs to an earlier session that used the same port.
		if payload, ok := bytes.CutPrefix(buf.data[:prefix+n], s.backendHeader); ok && alive && err == nil {
			s.used.Store(int64(uptime()))
			s.stats.toClient.Add(uint64(len(payload) - prefix))
			u.socket.send(buf.envelope.reply(s.key, payload)) // a failed send only loses this datagram
		}
		return true
	}

	// The read deadline is renewed only when it expires, not for every datagram. Start as if it just had, to set the first one.
	err := os.ErrDeadlineExceeded
	for alive {
		// An expired deadline is renewed if the session may go on.
		if err != nil {
			if !errors.Is(err, os.ErrDeadlineExceeded) || !u.renewDeadline(s) {
				return
			}
		}
		err = s.conn.raw.Read(pass)
	}
}

// renewDeadline sets the read deadline to the time at which the session becomes idle. It returns false if the session is
// already idle or closed, or if the relay has stopped.
func (u *udpRelay) renewDeadline(s *session) bool {
	left := time.Duration(s.used.Load()) + sessionIdleTimeout - uptime()
	if left <= 0 {
		return false
	}
	if err := s.conn.file.SetReadDeadline(time.Now().Add(left)); err != nil {
		return false
	}
	// Check this last. Otherwise the new deadline could overwrite the interrupt of a stopping relay unnoticed.
	return !u.stopped.Load()
}
