package proxy

import (
	"context"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/client"
)

const (
	// tick is the precision of deadlines. A loop without deadlines sleeps until an event.
	tick = 100 * time.Millisecond
	// yieldEvery makes the loop yield before Go's runtime would preempt it after 10 ms, because the runtime polls for a
	// while after each preemption.
	yieldEvery = 8 * time.Millisecond
	// maxWaiting bounds the clients that a loop holds after HoldLocal.
	maxWaiting = 4096
	// never is the deadline of something that is not due.
	never = time.Duration(math.MaxInt64)
)

// loop relays TCP connections on one goroutine. Each loop has its own listeners, which the kernel chooses by hash.
type loop struct {
	*dataPath
	epoll, wakeup int
	listeners     []int
	holding       bool // the loop owns the handshakes
	paused        bool // the listeners are not polled until the next tick

	sockets    []*socket // by descriptor
	generation int32
	timed      map[*conn]struct{} // connections with a deadline
	unfinished []*conn            // connections that have used up their turn
	waiting    []handedClient     // for Resume, or for the next proxy
	parked     map[*conn]struct{} // connections that wait for an app to start; they are in timed too
	nextRetry  time.Duration      // the earliest deadline in parked
	toSweep    []*conn            // connections that may have undelivered data; closed ones stay until the next sweep
	nextSweep  time.Duration
	sweepTimer *time.Timer   // fires at nextSweep
	nextVigil  time.Duration // when checkVigils is due
	hasResumed bool
	copier     copier
	now        time.Duration // uptime at the last wake-up

	lostNodesChanged atomic.Bool // set by other goroutines before they interrupt the loop
}

// newLoop creates a loop that does not run yet.
func newLoop(d *dataPath) (_ *loop, err error) {
	l := &loop{dataPath: d, timed: map[*conn]struct{}{}, parked: map[*conn]struct{}{}, nextRetry: never, nextSweep: never, nextVigil: never}
	l.sweepTimer = time.NewTimer(never)
	if l.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, err
	}
	l.wakeup, err = unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err == nil {
		err = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, l.wakeup, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: int32(l.wakeup)})
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// addListener takes ownership of a listener. It is polled once the proxy has resumed.
func (l *loop) addListener(fd int) error {
	l.listeners = append(l.listeners, fd)
	return unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Fd: int32(fd)})
}

// addHandshakes makes the loop read the held packets, once the proxy has resumed.
func (l *loop) addHandshakes() error {
	l.holding = true
	return unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, l.handshakes.log.FD, &unix.EpollEvent{Fd: int32(l.handshakes.log.FD)})
}

// run relays until ctx ends, and leaves all sockets open.
func (l *loop) run(ctx context.Context) {
	var waker sync.WaitGroup
	defer waker.Wait()
	waker.Go(func() {
		if client.AwaitAll(ctx, l.resumed) {
			l.interrupt()
		}
		<-ctx.Done()
		l.interrupt()
	})
	waker.Go(func() { l.wakeForSweeps(ctx) })
	events := make([]unix.EpollEvent, 128)
	var nextTick, nextYield time.Duration
	for ctx.Err() == nil {
		n, err := unix.EpollWait(l.epoll, events, l.timeout())
		if err != nil { // interrupted by a signal
			continue
		}
		l.now = uptime()
		unfinished := l.unfinished
		l.unfinished = nil
		for _, e := range events[:n] {
			if int(e.Fd) == l.wakeup && ctx.Err() == nil {
				l.onInterrupt()
			}
			l.handle(e, n)
		}
		if l.now >= l.nextRetry {
			l.retryParked()
		}
		if l.now >= l.nextVigil {
			l.checkVigils()
		}
		if l.now >= l.nextSweep {
			l.sweep()
		}
		for _, c := range unfinished {
			c.queued = false
			if c.state == relaying {
				l.relay(c)
			}
		}
		if l.now >= nextTick {
			nextTick = l.now + tick
			l.onTick()
		}
		if l.now >= nextYield {
			nextYield = l.now + yieldEvery
			runtime.Gosched()
		}
	}
}

// interrupt makes the loop call onInterrupt. Any goroutine may call it until the loop is closed.
func (l *loop) interrupt() {
	_, _ = unix.Write(l.wakeup, []byte{1, 0, 0, 0, 0, 0, 0, 0}) // cannot fail, because the eventfd's counter is far from full
}

func (l *loop) onInterrupt() {
	if l.lostNodesChanged.Swap(false) {
		l.nextVigil = l.now
	}
	select {
	case <-l.resumed:
	default:
		return
	}
	if !l.hasResumed {
		l.hasResumed = true
		resumeLoop(l)
	}
	l.retryParked()
}

// timeout returns the timeout for epoll_wait. -1 means that it waits for the next event.
func (l *loop) timeout() (milliseconds int) {
	if len(l.unfinished) > 0 {
		return 0
	}
	wakeAt := min(l.nextRetry, l.nextVigil)
	awaitsClients := l.holding && l.handshakes.count.Load() > 0
	if len(l.timed) > 0 || l.paused || awaitsClients {
		wakeAt = min(wakeAt, l.now+tick)
	}
	if wakeAt == never {
		return -1
	}
	delay := max(wakeAt-l.now, 0)
	return int((delay + time.Millisecond - 1).Milliseconds())
}

// handle processes one epoll event. batch is the number of events that arrived with it.
func (l *loop) handle(e unix.EpollEvent, batch int) {
	fd := int(e.Fd)
	if slices.Contains(l.listeners, fd) {
		// An accept that finds nothing costs more than a poll, so a quiet loop accepts only once. A busy loop accepts
		// more, to keep up.
		l.accept(fd, 1+batch/4)
		return
	}
	if l.holding && fd == l.handshakes.log.FD {
		l.readHandshakes()
		return
	}
	if fd >= len(l.sockets) || l.sockets[fd] == nil || l.sockets[fd].generation != e.Pad {
		return // the socket was closed earlier in this batch
	}
	s := l.sockets[fd]
	s.note(e.Events)
	c := s.conn
	switch {
	case c.state == relaying:
		l.relay(c)
	case c.state == awaitingHeader:
		l.readHeader(c)
	case s == &c.backend:
		l.continueDial(c)
	case s != &c.client:
		l.continueSetAside(c, s)
	}
}

// accept admits up to limit waiting clients. If descriptors or memory run out, it pauses accepting until the next tick.
func (l *loop) accept(listener, limit int) {
	for range limit {
		fd, from, err := accept(listener)
		switch err {
		case nil:
			l.admit(fd, from)
		case unix.EMFILE, unix.ENFILE, unix.ENOMEM, unix.ENOBUFS:
			l.warnings.warn("cannot accept Service connections because the agent is out of file descriptors or memory", "error", err)
			l.pause(true)
			return
		default: // EAGAIN, or an error of a single client; epoll reports the listener again if more are waiting
			return
		}
	}
}

// pause stops or resumes polling for new clients.
func (l *loop) pause(paused bool) {
	l.paused = paused
	sources := slices.Clip(l.listeners)
	if l.holding {
		sources = append(sources, l.handshakes.log.FD)
	}
	for _, fd := range sources {
		e := unix.EpollEvent{Fd: int32(fd)}
		if !paused {
			e.Events = unix.EPOLLIN
		}
		_ = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_MOD, fd, &e) // it allocates nothing, so it cannot fail
	}
}

func (l *loop) onTick() {
	if l.paused {
		l.pause(false)
	}
	for c := range l.timed {
		if l.now >= c.deadline {
			l.expire(c)
		} else if c.state == connecting || c.state == awaitingExit {
			l.tendDials(c)
		}
	}
	if l.holding {
		l.expireHandshakes(l.now)
	}
}

// watch polls a socket until it is closed. The events are edge-triggered, so the registration never changes.
func (l *loop) watch(s *socket) error {
	if s.fd >= len(l.sockets) {
		l.sockets = append(l.sockets, make([]*socket, s.fd+1-len(l.sockets))...)
	}
	if l.sockets[s.fd] == s {
		return nil
	}
	l.generation++
	l.sockets[s.fd] = s
	s.generation = l.generation
	return unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, s.fd, &unix.EpollEvent{
		Events: unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLPRI | unix.EPOLLET, Fd: int32(s.fd), Pad: s.generation,
	})
}

func (l *loop) closeSocket(s *socket, reset bool) {
	if s.fd < 0 {
		return
	}
	if s.fd < len(l.sockets) {
		l.sockets[s.fd] = nil
	}
	if reset && !s.broken {
		resetOnClose(s.fd)
	}
	closeFD(s.fd)
	l.copier.discard(s)
	*s = socket{conn: s.conn, fd: -1}
}

func (l *loop) close() {
	l.copier.close()
	closeFD(l.wakeup)
	closeFD(l.epoll)
}
