package announcer

import (
	"context"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

// received is a message and the link on which it arrived.
type received struct {
	link    neighbor.Link
	message neighbor.Message
}

// sockets keeps one packet socket for each link in use.
type sockets struct {
	open    map[neighbor.Link]*socket
	inbox   chan received
	readers sync.WaitGroup
}

type socket struct {
	conn  *neighbor.Conn
	stop  context.CancelFunc
	users int
}

// acquire returns the link's socket, which it opens for the first user. The caller must call release, unless acquire fails.
func (s *sockets) acquire(link neighbor.Link) (*neighbor.Conn, error) {
	if s.open[link] == nil {
		conn, err := neighbor.Open(link)
		if err != nil {
			return nil, err
		}
		ctx, stop := context.WithCancel(context.Background())
		s.open[link] = &socket{conn: conn, stop: stop}
		s.readers.Go(func() { s.read(ctx, link, conn) })
	}
	s.open[link].users++
	return s.open[link].conn, nil
}

func (s *sockets) release(link neighbor.Link) {
	socket := s.open[link]
	socket.users--
	if socket.users == 0 {
		delete(s.open, link)
		socket.stop()
		s.readers.Go(func() { _ = socket.conn.Close() }) // the kernel takes many milliseconds to close a packet socket
	}
}

// read passes the link's messages to the inbox until ctx is canceled. After a receive error it delivers nothing, waits for
// one tick and tries again.
func (s *sockets) read(ctx context.Context, link neighbor.Link, conn *neighbor.Conn) {
	for ctx.Err() == nil {
		m, err := conn.Receive(time.Time{})
		inbox := s.inbox
		var retry <-chan time.Time
		if err != nil { // the interface went down; the socket works again when it is up
			inbox = nil
			retry = time.After(tickInterval)
		}
		select {
		case inbox <- received{link, m}:
		case <-retry:
		case <-ctx.Done():
		}
	}
}
