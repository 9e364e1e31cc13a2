package consensus

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The first byte of every connection selects its protocol. These values are on the wire and must never change.
const (
	protocolRaft     = 'R'
	protocolQuestion = 'Q'
	protocolRejected = '!' // never on the wire; readProtocol returns it for a greeting that it rejects
)

// firstByteTimeout limits the wait for a new connection's first byte.
const firstByteTimeout = 10 * time.Second

// mux shares one Transport between the protocols, and tracks every open connection so that Close can close them all. It
// implements raft.StreamLayer.
type mux struct {
	inner   Transport
	address addr
	self    *serverID
	book    addressBook
	answer  func(net.Conn) // serves one connection of questions
	log     *slog.Logger
	raft    chan net.Conn
	stop    chan struct{}
	wg      sync.WaitGroup

	mu     sync.Mutex
	closed bool                  // guarded by mu
	conns  map[net.Conn]struct{} // guarded by mu
}

type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

func newMux(inner Transport, address string, self *serverID, answer func(net.Conn), log *slog.Logger) *mux {
	m := &mux{
		inner:   inner,
		address: addr(address),
		self:    self,
		answer:  answer,
		log:     log,
		raft:    make(chan net.Conn),
		stop:    make(chan struct{}),
		conns:   map[net.Conn]struct{}{},
	}
	m.wg.Go(m.accept)
	return m
}

// accept serves incoming connections until the mux is closed. Every Accept error is retried after a growing delay. The error
// that Close causes is not logged, because sleep then returns false.
func (m *mux) accept() {
	failures := 0
	for {
		conn, err := m.inner.Accept()
		if err == nil {
			failures = 0
			m.serve(conn)
			continue
		}
		failures++
		delay := min(time.Duration(failures)*10*time.Millisecond, time.Second)
		if !m.sleep(delay) {
			return
		}
		m.log.Warn("cannot accept a connection from another server", "error", err)
	}
}

// sleep waits for d. It returns false if the mux is closed first.
func (m *mux) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-m.stop:
		return false
	case <-timer.C:
		return true
	}
}

func (m *mux) serve(conn net.Conn) {
	// track only fails if the mux is closed, and it has then closed conn.
	tracked, err := m.track(conn)
	if err != nil {
		return
	}
	m.wg.Go(func() {
		// A failed read yields 0, which is handled like an unknown protocol.
		protocol := m.readProtocol(tracked)
		switch protocol {
		case protocolRaft:
			select {
			case m.raft <- tracked: // raft closes it
				return
			case <-m.stop:
			}
		case protocolRejected:
		case protocolQuestion:
			m.answer(tracked)
		default:
			m.log.Debug("received a connection with an unknown protocol", "remote", conn.RemoteAddr(), "protocol", protocol)
		}
		_ = tracked.Close() // the connection is finished, so the error does not matter
	})
}

// readProtocol reads a connection's first byte and, for a raft connection, checks its greeting. It returns 0 if the byte
// cannot be read.
func (m *mux) readProtocol(conn net.Conn) byte {
	var b [1]byte
	_ = conn.SetReadDeadline(time.Now().Add(firstByteTimeout)) // a failure shows in the read
	if _, err := io.ReadFull(conn, b[:]); err != nil {
		return 0
	}
	if b[0] == protocolRaft {
		g, err := readGreeting(conn)
		if err == nil {
			err = m.self.admit(g)
		}
		if err != nil {
			m.log.Debug("rejected a connection from another server", "remote", conn.RemoteAddr(), "error", err)
			return protocolRejected
		}
	}
	_ = conn.SetReadDeadline(time.Time{}) // a failure shows in the next read
	return b[0]
}

// Accept implements raft.StreamLayer.
func (m *mux) Accept() (net.Conn, error) {
	select {
	case conn := <-m.raft:
		return &receivingConn{Conn: conn}, nil
	case <-m.stop:
		return nil, net.ErrClosed
	}
}

// Dial implements raft.StreamLayer.
func (m *mux) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, host, err := parseDestination(address)
	if err != nil {
		return nil, err
	}
	host = m.book.resolve(id, host)
	hello, err := greeting{To: id, Lineage: m.self.currentLineage()}.encode()
	if err != nil {
		return nil, err
	}
	conn, err := m.dial(host, append([]byte{protocolRaft}, hello...), timeout)
	if err != nil {
		return nil, err
	}
	return &sendingConn{Conn: conn}, nil
}

// dial opens a connection and writes first to it. If it fails, it leaves no connection open.
func (m *mux) dial(address string, first []byte, timeout time.Duration) (net.Conn, error) {
	conn, err := m.inner.Dial(address, timeout)
	if err != nil {
		return nil, err
	}
	tracked, err := m.track(conn)
	if err != nil {
		return nil, err
	}
	if err := tracked.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return nil, errors.Join(err, tracked.Close())
	}
	if _, err := tracked.Write(first); err != nil {
		return nil, errors.Join(err, tracked.Close())
	}
	if err := tracked.SetWriteDeadline(time.Time{}); err != nil {
		return nil, errors.Join(err, tracked.Close())
	}
	return tracked, nil
}

// Addr implements raft.StreamLayer. It returns the address at which the other servers reach this one.
func (m *mux) Addr() net.Addr { return m.address }

// Close closes every connection and waits for the goroutines that serve them. It may be called twice, because raft
// closes its StreamLayer too.
func (m *mux) Close() error {
	m.mu.Lock()
	var err error
	if !m.closed {
		m.closed = true
		close(m.stop)
		err = m.inner.Close()
	}
	conns := m.conns
	m.conns = map[net.Conn]struct{}{}
	m.mu.Unlock()
	for conn := range conns {
		_ = conn.Close() // it may be closed already
	}
	m.wg.Wait()
	return err
}

func (m *mux) track(conn net.Conn) (net.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		_ = conn.Close() // net.ErrClosed is the error to report
		return nil, net.ErrClosed
	}
	t := &trackedConn{Conn: conn, mux: m}
	m.conns[t] = struct{}{}
	return t, nil
}

// trackedConn removes itself from the mux when it is closed.
type trackedConn struct {
	net.Conn
	mux *mux
}

func (t *trackedConn) Close() error {
	t.mux.mu.Lock()
	delete(t.mux.conns, t)
	t.mux.mu.Unlock()
	return t.Conn.Close()
}
