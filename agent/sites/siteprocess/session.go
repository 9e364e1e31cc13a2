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
	// exitTimeout is how long the child may take beyond that, until it is killed.
	exitTimeout = 2 * time.Second
	// answerTimeout is how long the child may take for a message, until it is killed.
	answerTimeout = time.Minute
)

var (
	errSilent     = fmt.Errorf("it did not answer for %v", answerTimeout)
	errTerminated = errors.New("it got SIGTERM")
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
	gone   context.Context // ends when the child's messages end
}

// runSession starts a child, and returns when the child has ended. The error is nil if the child has drained.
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
	defer awaitOutput()
	files.Control = os.NewFile(uintptr(theirs), "control")
	child, err := s.cfg.Launch(files)
	if err != nil {
		return err
	}
	gone, markGone := context.WithCancelCause(context.Background())
	n := &session{Supervisor: s, child: child, conn: conn, acks: make(chan struct{}, 1), dialed: make(chan dialed), gone: gone}
	var reader sync.WaitGroup
	reader.Go(func() { n.read(markGone) })
	defer context.AfterFunc(ctx, func() {
		select {
		case <-time.After(drainTimeout + exitTimeout):
			child.Kill()
		case <-gone.Done():
		}
	})()

	err = n.write(ctx)
	if err == nil { // a child that ends by itself closes its socket first
		defer time.AfterFunc(exitTimeout, child.Kill).Stop()
	}
	if cause := context.Cause(gone); errors.Is(cause, errBadReport) {
		err = cause
	}
	if err != nil {
		child.Kill()
	}
	exit := child.Wait()
	reader.Wait()
	n.releaseTaken()
	if err != nil {
		return err
	}
	return exit
}

// read takes the child's messages until they end.
func (n *session) read(markGone context.CancelCauseFunc) {
	dials := dialer{dial: n.cfg.DialExternal, results: n.dialed}
	defer dials.running.Wait()
	for from := bufio.NewReader(n.conn); ; {
		switch r, err := readReport(from); {
		case err != nil:
			markGone(err)
			_ = n.conn.Close() // ends a blocked write
			return
		case r.Applied:
			raise(n.acks)
		case r.Taken:
			n.taken.Add(1)
			raise(n.wake)
		case r.Dial == nil || !dials.start(n.gone, *r.Dial):
			markGone(errBadReport)
			_ = n.conn.Close()
			return
		}
	}
}

// write serves the child until its messages end. After an error the child must be killed.
func (n *session) write(ctx context.Context) error {
	stop := ctx.Done()
	err := n.sync()
	for err == nil {
		select {
		case <-n.wake:
			err = n.sync()
		case q := <-n.questions:
			err = n.pass(q.order, q.fd)
		case d := <-n.dialed:
			err = n.pass(order{Dialed: &d.result}, d.fd)
		case <-stop:
			stop, err = nil, n.sync()
			if err == nil {
				err = n.send(order{Drain: true}, noFD)
			}
		case <-n.gone.Done():
			return nil
		}
	}
	if errors.Is(err, errClosed) {
		return nil
	}
	return err
}

// errClosed says that the child has closed its socket.
var errClosed = errors.New("closed")

func (n *session) send(o order, fd int) error {
	_ = n.conn.SetWriteDeadline(time.Now().Add(answerTimeout)) // the write fails too
	switch err := writeOrder(n.conn, o, fd); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errSilent
	case errors.Is(err, net.ErrClosed), errors.Is(err, syscall.EPIPE), errors.Is(err, syscall.ECONNRESET):
		return errClosed
	default:
		return err
	}
}

// pass also closes the descriptor.
func (n *session) pass(o order, fd int) error {
	defer closeFD(fd)
	return n.send(o, fd)
}

// sync sends the changes, and then the clients that had arrived before them. So a client meets a table with its listener.
func (n *session) sync() error {
	n.releaseTaken()
	n.mu.Lock()
	clients := n.waiting[n.offered:]
	current := n.pid != 0 && n.applied == n.version
	n.mu.Unlock()
	if !current {
		if err := n.sendChanges(); err != nil {
			return err
		}
	}
	for _, fd := range clients {
		if err := n.send(order{Client: true}, fd); err != nil {
			return err
		}
		n.offered++
	}
	return nil
}

// releaseTaken closes the agent's copies of the clients that the child has taken. The other clients wait for the next child.
func (n *session) releaseTaken() {
	count := int(min(n.taken.Swap(0), int64(n.offered)))
	n.offered -= count
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, fd := range n.waiting[:count] {
		closeFD(fd)
	}
	n.waiting = n.waiting[count:]
	if len(n.waiting) == 0 {
		n.full = false
	}
}

// sendChanges passes new listeners only when their table is in force.
func (n *session) sendChanges() error {
	c, err := n.sent.advance(n.Supervisor)
	defer c.closeListeners()
	if err == nil && !c.update.empty() {
		err = n.apply(&c.update)
	}
	for port, fd := range c.listeners {
		if err == nil {
			err = n.send(order{Listen: port}, fd)
		}
	}
	if err != nil {
		return err
	}
	first := false
	n.progress(func() {
		first = n.pid == 0
		n.applied = c.version
		n.pid = n.child.PID
		n.failedStarts = 0
		n.lastError = nil
	})
	if first {
		n.cfg.Changed()
	}
	return nil
}

func (n *session) apply(u *update) error {
	if err := n.send(order{Update: u}, noFD); err != nil {
		return err
	}
	select {
	case <-n.acks:
		return nil
	case <-n.gone.Done():
		return errClosed
	case <-time.After(answerTimeout):
		return errSilent
	}
}
