package proxy

import (
	"slices"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	// A read that fills the buffer switches a direction to splice. A splice below minSplice switches it back.
	bufferSize = 16 << 10
	minSplice  = 4 << 10
	pipeSize   = 256 << 10
	// A loop has at most maxPipes pipes. While slow receivers hold all of them, it falls back to copying through the
	// buffer.
	maxPipes     = 64
	maxIdlePipes = 4
	// readsPerTurn keeps a bulk connection from delaying the loop's other connections.
	readsPerTurn = 4
)

// socket is one side of a conn, with the bytes that were read from it and are not yet written to the other side.
type socket struct {
	conn    *conn
	fd      int
	pending []byte
	pipe    *pipe

	generation         int32 // distinguishes its events from those of an earlier socket with the same descriptor
	readable, writable bool
	// readAll is set if a short read does not prove that the socket is empty, because EOF, an error or urgent data is
	// waiting.
	readAll bool
	bulk    bool // reads use splice
	ended   bool // its EOF has been passed on to the other side
	broken  bool
}

// note records the readiness that epoll has reported.
func (s *socket) note(events uint32) {
	const unusual = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR | unix.EPOLLPRI
	s.readAll = s.readAll || events&unusual != 0
	s.readable = s.readable || events&(unix.EPOLLIN|unusual) != 0
	s.writable = s.writable || events&unix.EPOLLOUT != 0
	s.broken = s.broken || events&unix.EPOLLERR != 0
}

// pipe holds references to pages on their way between two sockets.
type pipe struct{ out, in, size int }

// copier moves bytes between sockets. A socket holds a buffer or a pipe only while the receiver is slow.
type copier struct {
	buffer [bufferSize]byte
	idle   []*pipe
	pipes  int
}

// copy moves bytes until either socket would block. It returns true if it used up its turn first, and must be called again.
// A failed read or write is recorded in the socket's state, where the caller finds it.
func (c *copier) copy(from, to *socket, count *atomic.Uint64) (more bool) {
	for reads := 0; c.flush(from, to) && from.readable && !from.ended; reads++ {
		if reads == readsPerTurn {
			return true
		}
		if from.bulk {
			count.Add(uint64(c.fillPipe(from)))
			continue
		}
		n, err := recv(from.fd, c.buffer[:])
		switch {
		case err == unix.EAGAIN:
			from.readable = false
		case err != nil, n == 0 && from.broken: // a failed write has already consumed the socket's error
			from.readable = false
			from.broken = true
		case n == 0:
			from.ended = true
			if !to.ended && unix.Shutdown(to.fd, unix.SHUT_WR) != nil {
				to.note(unix.EPOLLERR)
			}
		default:
			count.Add(uint64(n))
			from.bulk = n == bufferSize
			from.readable = from.bulk || from.readAll
			// wrote records a failed send in the socket's state. Whatever was not sent stays pending.
			written := to.wrote(send(to.fd, c.buffer[:n]))
			if written < n {
				from.pending = slices.Clone(c.buffer[written:n])
			}
		}
	}
	return false
}

// wrote updates the socket's state from the result of a write, and returns the number of bytes written.
func (s *socket) wrote(n int, err error) int {
	if err == unix.EAGAIN {
		s.writable = false
	} else if err != nil {
		s.note(unix.EPOLLERR) // its last bytes are still to be read
	}
	return n
}

// flush writes the bytes that from holds, and reports whether to can take more.
func (c *copier) flush(from, to *socket) bool {
	for to.writable && !to.broken {
		p := from.pipe
		switch {
		case from.pending != nil:
			written := to.wrote(send(to.fd, from.pending))
			from.pending = from.pending[written:]
			if len(from.pending) == 0 {
				from.pending = nil
			}
		case p != nil:
			p.size -= to.wrote(splice(p.out, to.fd, p.size))
			if p.size == 0 {
				c.discard(from)
			}
		default:
			return true
		}
	}
	return false
}

// fillPipe splices from the socket into a pipe, and returns the number of bytes. It leaves EOF and urgent data to an
// ordinary read. If the splice fails with anything but EAGAIN, it marks the socket as broken and returns 0.
func (c *copier) fillPipe(from *socket) int {
	from.pipe = c.takePipe()
	if from.pipe == nil {
		from.bulk = false
		return 0
	}
	n, err := splice(from.fd, from.pipe.in, pipeSize)
	from.pipe.size = n
	if n == 0 {
		c.discard(from)
	}
	switch {
	case err == unix.EAGAIN && !from.readAll:
		from.readable = false
	case err != nil && err != unix.EAGAIN:
		from.readable = false
		from.broken = true
	case n < minSplice:
		from.bulk = false
	}
	return n
}

// takePipe returns an empty pipe, or nil if none is available.
func (c *copier) takePipe() *pipe {
	if last := len(c.idle) - 1; last >= 0 {
		p := c.idle[last]
		c.idle = c.idle[:last]
		return p
	}
	if c.pipes == maxPipes {
		return nil
	}
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil
	}
	_, _ = unix.FcntlInt(uintptr(ends[0]), unix.F_SETPIPE_SZ, pipeSize) // a smaller pipe works too
	c.pipes++
	return &pipe{out: ends[0], in: ends[1]}
}

// discard takes a socket's pipe back. Only an empty pipe is used again.
func (c *copier) discard(s *socket) {
	p := s.pipe
	switch {
	case p == nil:
	case p.size == 0 && len(c.idle) < maxIdlePipes:
		c.idle = append(c.idle, p)
	default:
		c.closePipe(p)
	}
	s.pipe = nil
}

func (c *copier) closePipe(p *pipe) {
	closeFD(p.out)
	closeFD(p.in)
	c.pipes--
}

func (c *copier) close() {
	for _, p := range c.idle {
		c.closePipe(p)
	}
}
