package siteprocess

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// drainTimeout is how long a stopping child waits for requests. The next agent cannot start before that.
	drainTimeout = 5 * time.Second
	// exitTimeout is how long the child may take beyond that before it is killed.
	exitTimeout = 2 * time.Second
	// responseTimeout is how long the child may take for a message before it is killed.
	responseTimeout = time.Minute
)

var (
	errNoResponse = fmt.Errorf("it did not respond for %v", responseTimeout)
	errTerminated = errors.New("it received SIGTERM")
)

// session is the agent's side of one child. Only the goroutine of runSession writes to the child.
type session struct {
	*Supervisor
	child   Child
	conn    *net.UnixConn
	sent    sentState
	offered int // how many of the waiting clients the child was sent

	acks   chan struct{}
	taken  atomic.Int64
	dialed chan dialed
	gone   context.Context // done once no more messages can be read from the child
}

// runSession starts a child, and returns when the child has exited. The error is nil if the child has drained.
func runSession(ctx context.Context, s *Supervisor) error {
	conn, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer conn.Close()
	files, awaitOutput, err := s.output.open()
	if err != nil {
		closeFD(theirs)
		return err
	}
	defer awaitOutput() // gives up after outputTimeout, so the child's last lines may be logged later
	files.Control = os.NewFile(uintptr(theirs), "control")
	child, err := s.cfg.Launch(files)
	if err != nil {
		return err
	}
	gone, markGone := context.WithCancelCause(context.Background())
	ss := &session{Supervisor: s, child: child, conn: conn, acks: make(chan struct{}, 1), dialed: make(chan dialed), gone: gone}
	var reader sync.WaitGroup
	reader.Go(func() { ss.read(markGone) })
	defer context.AfterFunc(ctx, func() {
		select {
		case <-time.After(drainTimeout + exitTimeout):
			child.Kill()
		case <-gone.Done():
		}
	})()

	err = ss.write(ctx)
	if err == nil { // the child has closed its socket, so give it time to exit by itself
		defer time.AfterFunc(exitTimeout, child.Kill).Stop()
	}
	// An invalid message from the child takes precedence over a write error. Either one kills the child, and is returned
	// instead of the exit status that the kill causes.
	if cause := context.Cause(gone); errors.Is(cause, errBadReport) {
		err = cause
	}
	if err != nil {
		child.Kill()
	}
	exit := child.Wait()
	reader.Wait()
	ss.releaseTaken()
	if err != nil {
		return err
	}
	return exit
}

// read handles the child's messages until the socket closes or a message is invalid. It passes the reason to markGone,
// where runSession finds it.
func (ss *session) read(markGone context.CancelCauseFunc) {
	dials := dialer{dial: ss.cfg.DialExternal, results: ss.dialed}
	defer dials.running.Wait()
	from := bufio.NewReader(ss.conn)
	for {
		switch r, err := readReport(from); {
		case err != nil:
			markGone(err)
			_ = ss.conn.Close() // interrupts a blocked write
			return
		case r.Applied:
			notify(ss.acks)
		case r.Taken:
			ss.taken.Add(1)
			notify(ss.wake)
		case r.Wake != nil:
			ss.cfg.Wake(*r.Wake)
		case r.Suspect != nil:
			ss.cfg.Silence.Suspect(*r.Suspect)
		case r.Dial == nil || !dials.start(ss.gone, *r.Dial):
			markGone(errBadReport)
			_ = ss.conn.Close()
			return
		}
	}
}

// write sends orders to the child until it closes its socket. After an error the child must be killed.
func (ss *session) write(ctx context.Context) error {
	stop := ctx.Done()
	err := ss.sync()
	for err == nil {
		select {
		case <-ss.wake:
			err = ss.sync()
		case q := <-ss.queries:
			err = ss.pass(q.order, q.fd)
		case d := <-ss.dialed:
			err = ss.pass(order{Dialed: &d.result}, d.fd)
		case <-stop:
			stop = nil
			err = ss.sync()
			if err == nil {
				err = ss.send(order{Drain: true}, noFD)
			}
		case <-ss.gone.Done():
			return nil
		}
	}
	// A closed socket means that the child is exiting, and its exit status tells why.
	if errors.Is(err, errClosed) {
		return nil
	}
	return err
}

// errClosed says that the child has closed its socket.
var errClosed = errors.New("closed")

func (ss *session) send(o order, fd int) error {
	_ = ss.conn.SetWriteDeadline(time.Now().Add(responseTimeout)) // fails only on a closed socket, whose write fails too
	switch err := writeOrder(ss.conn, o, fd); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errNoResponse
	case errors.Is(err, net.ErrClosed), errors.Is(err, syscall.EPIPE), errors.Is(err, syscall.ECONNRESET):
		return errClosed
	default:
		return err
	}
}

// pass sends an order with a descriptor, and then closes the descriptor.
func (ss *session) pass(o order, fd int) error {
	defer closeFD(fd)
	return ss.send(o, fd)
}

// sync sends the pending changes, and then the clients that were waiting before it began. In the opposite order, a client
// could reach the child before the table that has its listener.
func (ss *session) sync() error {
	ss.releaseTaken()
	ss.mu.Lock()
	clients := ss.waiting[ss.offered:]
	current := ss.pid != 0 && ss.applied == ss.version
	ss.mu.Unlock()
	if !current {
		if err := ss.sendChanges(); err != nil {
			return err
		}
	}
	for _, fd := range clients {
		if err := ss.send(order{Client: true}, fd); err != nil {
			return err
		}
		ss.offered++
	}
	return nil
}

// releaseTaken closes the agent's copies of the clients that the child has taken. The other clients wait for the next child.
func (ss *session) releaseTaken() {
	count := int(min(ss.taken.Swap(0), int64(ss.offered)))
	ss.offered -= count
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, fd := range ss.waiting[:count] {
		closeFD(fd)
	}
	ss.waiting = ss.waiting[count:]
	if len(ss.waiting) == 0 {
		ss.full = false
	}
}

// sendChanges brings the child up to date. It passes new listeners only after the child has applied their table, because
// the child would close connections for which it has no listener in its table.
func (ss *session) sendChanges() error {
	c, err := ss.sent.advance(ss.Supervisor)
	defer c.closeListeners()
	if err != nil {
		return err
	}
	if !c.update.empty() {
		if err := ss.apply(&c.update); err != nil {
			return err
		}
	}
	for port, fd := range c.listeners {
		if err := ss.send(order{Listen: port}, fd); err != nil {
			return err
		}
	}

	first := false
	ss.progress(func() {
		first = ss.pid == 0
		ss.applied = c.version
		ss.pid = ss.child.PID
		ss.failedStarts = 0
		ss.lastError = nil
	})
	if first {
		ss.cfg.Changed()
	}
	return nil
}

// apply sends an update and waits for the child to confirm it. It returns errClosed if the child is gone, and errNoResponse
// after a timeout.
func (ss *session) apply(u *update) error {
	if err := ss.send(order{Update: u}, noFD); err != nil {
		return err
	}
	select {
	case <-ss.acks:
		return nil
	case <-ss.gone.Done():
		return errClosed
	case <-time.After(responseTimeout):
		return errNoResponse
	}
}
