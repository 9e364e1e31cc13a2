package proxy

import (
	"slices"
	"time"
)

// maxSetAside bounds a client's overdue dials. With two, it still gets through if two backends in a row are on a dead node.
const maxSetAside = 2

// dialing describes one dial of an attempt.
type dialing struct {
	backend     destination
	exit        *exit // nil for a direct dial
	header      []byte
	askedExitAt time.Duration
	overdueAt   time.Duration // zero once there is nothing more to do about a late answer
}

// setAside is an overdue dial that goes on while the client's next backend is dialed. Whichever is answered first gets the client.
// The loop works only on a connection's current dial, so it calls swapDial before it handles an event of this one.
type setAside struct {
	dialing
	socket   socket
	state    connState
	deadline time.Duration
}

// expectAnswer starts the wait for one round trip of the current dial.
func (l *loop) expectAnswer(a *attempt) {
	a.overdueAt = l.now + l.nodes.Of(a.backend.addr.Addr()).AnswerDelay()
}

// tendDials handles the dials of a connection that are overdue, and those that were set aside and have timed out.
func (l *loop) tendDials(c *conn) {
	a := c.attempt
	expired := slices.IndexFunc(a.setAside, func(d *setAside) bool { return l.now >= d.deadline })
	switch {
	case expired >= 0:
		l.swapDial(c, a.setAside[expired])
		l.expire(c)
	case a.overdueAt != 0 && l.now >= a.overdueAt:
		l.handleOverdue(c)
	}
}

// handleOverdue reports the backend's node, and dials another backend too if there is one.
func (l *loop) handleOverdue(c *conn) {
	a := c.attempt
	addr := a.backend.addr.Addr()
	l.cfg.Suspect(addr)
	// A lost packet must not end a client's session affinity, so such a client waits for the verdict on the node.
	mustStay := a.picker.isAffine(a.backend.addr) && !l.nodes.Of(addr).IsLastChoice()
	if mustStay || len(a.setAside) == maxSetAside {
		return
	}
	a.overdueAt = 0
	if !a.picker.hasMore() {
		return
	}
	overdue := &setAside{socket: socket{conn: c, fd: -1}}
	a.setAside = append(a.setAside, overdue)
	l.swapDial(c, overdue)
	l.dialNext(c)
}

// swapDial exchanges a connection's current dial with one that was set aside.
func (l *loop) swapDial(c *conn, d *setAside) {
	a := c.attempt
	a.dialing, d.dialing = d.dialing, a.dialing
	c.backend, d.socket = d.socket, c.backend
	c.state, d.state = d.state, c.state
	c.deadline, d.deadline = d.deadline, c.deadline
	for _, s := range []*socket{&c.backend, &d.socket} {
		if s.fd >= 0 {
			l.sockets[s.fd] = s
		}
	}
}

// continueSetAside handles an event on the socket of a dial that was set aside.
func (l *loop) continueSetAside(c *conn, s *socket) {
	all := c.attempt.setAside
	i := slices.IndexFunc(all, func(d *setAside) bool { return s == &d.socket })
	l.swapDial(c, all[i])
	l.continueDial(c)
}

// resumeSetAside makes a dial that was set aside the current one again, after that has failed. It returns false if there is none.
func (l *loop) resumeSetAside(c *conn) bool {
	a := c.attempt
	if len(a.setAside) == 0 {
		return false
	}
	l.swapDial(c, a.setAside[0])
	a.setAside = a.setAside[1:]
	return true
}

// closeSetAside gives up the dials that were set aside. A backend that was overdue is tried last for a while.
func (l *loop) closeSetAside(a *attempt) {
	for _, d := range a.setAside {
		if d.overdueAt == 0 {
			l.failures.add(d.backend, l.now)
		}
		l.closeSocket(&d.socket, true)
	}
	a.setAside = nil
}
