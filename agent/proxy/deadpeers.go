package proxy

import (
	"context"
	"slices"
	"time"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/linux/rawip"
)

const (
	// A connection is reset once maxStalledSweeps sweeps in a row have found that its backend acknowledges nothing.
	sweepInterval    = 5 * time.Second
	maxStalledSweeps = 5
)

// SetSilence tells the proxy which nodes do not respond.
func (p *Proxy) SetSilence(nodes silence.Nodes) {
	p.updating.Lock()
	defer p.updating.Unlock()
	old, _ := p.nodes.Get()
	p.nodes.Set(nodes)
	if !old.AnyMayBeDead() && !nodes.AnyMayBeDead() {
		return
	}
	for _, l := range p.loops {
		l.lostNodesChanged.Store(true)
		l.interrupt()
	}
}

// checkVigils resets the loop's connections that have died with their nodes.
func (l *loop) checkVigils() {
	l.nextVigil = never
	for _, s := range l.sockets {
		if s != nil && s == &s.conn.backend && s.conn.state == relaying {
			l.checkVigil(s.conn)
		}
	}
}

func (l *loop) checkVigil(c *conn) {
	switch c.vigil.Check(c.backend.fd, l.nodes.Of(c.pod)) {
	case silence.Recovered:
		c.setKeepAlive()
	case silence.Undecided:
		l.nextVigil = min(l.nextVigil, l.now+silence.RecheckInterval)
	case silence.Reset:
		l.finish(c, true)
	}
}

func (c *conn) setKeepAlive() {
	_ = rawip.SetDescriptorOptions(c.backend.fd, keepAlive...) // the connection also works without keepalive
}

// beginWatching starts to look out for the death of a connection's backend. Most connections are closed before that.
func (l *loop) beginWatching(c *conn) {
	if !c.vigil.IsActive() {
		c.setKeepAlive()
	}
	l.addToSweep(c)
	l.checkVigil(c)
}

// addToSweep lists a connection that may have sent data to its backend.
func (l *loop) addToSweep(c *conn) {
	c.isAtRest = false
	l.toSweep = append(l.toSweep, c)
	if l.nextSweep == never {
		l.scheduleSweep()
	}
}

func (l *loop) scheduleSweep() {
	l.nextSweep = l.now + l.cfg.sweepInterval
	l.sweepTimer.Reset(l.cfg.sweepInterval)
}

// wakeForSweeps interrupts the loop whenever a sweep is due. A timeout of epoll_wait would do that too, but the kernel would then
// set a timer after every message.
func (l *loop) wakeForSweeps(ctx context.Context) {
	for {
		select {
		case <-l.sweepTimer.C:
			l.interrupt()
		case <-ctx.Done():
			return
		}
	}
}

// sweep resets the connections whose backends have stopped acknowledging data. It covers the backends that no server reports as
// lost. Keepalives do not find those, because the kernel sends none while it has data to deliver.
func (l *loop) sweep() {
	l.toSweep = slices.DeleteFunc(l.toSweep, func(c *conn) bool {
		if c.state == relaying {
			l.checkProgress(c)
		}
		return c.state != relaying || c.isAtRest
	})
	l.nextSweep = never
	if len(l.toSweep) > 0 {
		l.scheduleSweep()
	}
}

func (l *loop) checkProgress(c *conn) {
	backend := silence.PeerOf(c.backend.fd)
	c.isAtRest = !backend.HasBacklog
	isStalled := backend.HasBacklog && backend.IgnoresRetries && backend.Unheard >= l.cfg.sweepInterval
	if !isStalled {
		c.stalledSweeps = 0
		return
	}
	c.stalledSweeps++
	if c.stalledSweeps == maxStalledSweeps {
		l.finish(c, true)
	}
}
